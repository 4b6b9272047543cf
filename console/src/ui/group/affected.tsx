/** The agents that a plan or a rollback affects. */

import { h } from "preact";
import type { AffectedAgents } from "../../api/schema";
import { count, plural } from "../../lib/time";

/** Their number and the first names. It shows nothing if there are none. */
export function Affected({ label, list }: { label: string; list: AffectedAgents | undefined }): JSX.Element | null {
    if (!list?.total) return null;
    const { total, connected, agents } = list;
    return (
        <p class="agent-names">
            <b>{label}: {plural(total, "agent")}, {count(connected)} connected.</b>{" "}
            {agents.map(({ name }) => name).join(", ")}{total > agents.length ? ` and ${count(total - agents.length)} more` : ""}
        </p>
    );
}
