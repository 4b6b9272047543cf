/** Agents of a rollout that wait for their maintenance windows, and the choice not to wait. */

import { h } from "preact";
import type { CommandDeliveries } from "../../api/schema";
import { link } from "../../lib/route";
import { ago, local, plural } from "../../lib/time";
import { Checkbox } from "../parts";

/** Combinations of groups that are named. */
const NAMED = 5;

export function WindowWait({ wait }: { wait: CommandDeliveries["windows"] }): JSX.Element | null {
    if (!wait) return null;
    const line = ({ groups, agents, opens_at: opens }: typeof wait.sets[number]) => (
        <div>
            {plural(agents, "agent")} will wait for the maintenance window of{" "}
            {groups.map((group, index) => <span>{index > 0 ? " and " : ""}<a href={link(["groups", group, "rollouts"])}>{group}</a></span>)}
            {opens ? ` until ${local(opens)}, ${ago(opens)}.` : `. The window does not open before the command's deadline (${local(wait.deadline)}).`}
        </div>
    );
    const others = wait.agents - wait.sets.slice(0, NAMED).reduce((sum, set) => sum + set.agents, 0);
    return <div class="why" role="status">{wait.sets.slice(0, NAMED).map(line)}{others > 0 ? <div>Waiting for other maintenance windows: {plural(others, "agent")}.</div> : null}</div>;
}

export function WindowOverride({ isOn, set }: { isOn: boolean; set: (isOn: boolean) => void }): JSX.Element {
    return <Checkbox label="Do not wait for maintenance windows" isOn={isOn} set={set} />;
}
