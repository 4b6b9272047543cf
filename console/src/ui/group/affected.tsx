/** The agents that a plan or a rollback affects. */

import { h } from "preact";
import type { AffectedAgents, PlannedCanaries } from "../../api/schema";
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

/** The canaries of each kind of agent, and the kinds that nobody can test now. */
export function Canaries({ kinds }: { kinds: PlannedCanaries[] | undefined }): JSX.Element {
    const line = ({ kind, agents, canaries }: PlannedCanaries) => {
        if (canaries.total > 0) return <Affected label={`Canaries for ${kind}`} list={canaries} />;
        return <p class="why">{agents > 0 ? `There is no canary yet for ${kind}: these agents are offline or outside their maintenance windows.` : `The group has no ${kind}.`}</p>;
    };
    return <div>{kinds?.map(line)}</div>;
}
