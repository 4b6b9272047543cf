/** Adds agents to a group, or removes them from it. The message about the result has an undo. */

import { Component, h } from "preact";
import { all, assign, restore, Result, Target, unassign } from "../api/agents";
import { Problem, problemFrom } from "../api/problem";
import { type Agent, groupNames } from "../api/lists";
import { firstNames, Named, split } from "../lib/named";
import { plural } from "../lib/time";
import { undoRemoval } from "../lib/undo";
import { AgentNames } from "./agent_names";
import { Dialog } from "./dialog";
import { Form } from "./kit/form";
import { Failure } from "./live";
import { notify } from "./notices";
import { Field, value } from "./parts";

interface Props {
    isRemoval: boolean;
    target: Target;
    close: () => void;
}

interface State {
    group: string;
    groups: string[];
    /** Groups that the agents have now. */
    before: Agent[] | null;
    problem: Problem | null;
}

export class GroupDialog extends Component<Props, State> {
    state: State = { group: "", groups: [], before: null, problem: null };

    componentDidMount(): void {
        this.read().catch((error) => this.setState({ problem: problemFrom(error) }));
    }

    private async read(): Promise<void> {
        const before = await all(this.props.target, "id,name,group");
        this.setState({ before, groups: await groupNames() });
    }

    /** Returns the agents that are in the chosen group, or the others. */
    private members(areIn: boolean): Agent[] {
        const { before, group } = this.state;
        const isIn = (agent: Agent) => (agent.group ?? []).includes(group);
        return (before ?? []).filter((agent) => isIn(agent) === areIn);
    }

    private async send(): Promise<void> {
        const { isRemoval, close } = this.props;
        const { group } = this.state;
        const affected = this.members(isRemoval);
        const ids = affected.map((agent) => agent.id);
        const result = await (isRemoval ? unassign(ids, group) : assign(ids, group));
        close();
        const done = new Set(result.done);
        const changed = affected.filter((agent) => done.has(agent.id));
        const undo = async () => {
            if (isRemoval) await restore(undoRemoval(changed, group));
            else await unassign(result.done, group);
            notify(`${plural(result.done.length, "agent")} restored.`);
        };
        notify(summary(affected, result, isRemoval ? `removed from ${group}` : `added to ${group}`), undo);
    }

    render(): JSX.Element {
        const { isRemoval, target, close } = this.props;
        const { group, groups, before, problem } = this.state;
        const own = new Set((before ?? []).flatMap((agent) => agent.group ?? []));
        const choices = isRemoval ? groups.filter((name) => own.has(name)) : groups;
        const [changed, skipped] = [this.members(isRemoval), this.members(!isRemoval)];
        const affected = changed.length;
        return (
            <Dialog title={`${isRemoval ? "Remove" : "Add"} ${target.label} ${isRemoval ? "from" : "to"} a group`} close={close}>
                <Form action={`${isRemoval ? "Remove" : "Add"} ${plural(affected, "agent")}`} isReady={group !== "" && affected > 0} run={() => this.send()} cancel={close}>
                    <Field label="Group">
                        <select autofocus value={group} onChange={(event) => this.setState({ group: value(event) })}>
                            <option value="">{before ? "Choose a group" : "Loading…"}</option>
                            {choices.map((name) => <option key={name} value={name}>{name}</option>)}
                        </select>
                    </Field>
                    {problem ? <Failure problem={problem} /> : null}
                    {group && before
                        ? <div class="preview" role="status">
                            <p>
                                <b>Dry run:</b> changes {plural(affected, "agent")}. They get their new group files with the next
                                keepalive. You can undo this.
                            </p>
                            <AgentNames label="Agents" agents={changed} />
                            <AgentNames label={`Skips ${plural(skipped.length, "agent")} ${isRemoval ? "not" : "already"} in the group`} agents={skipped} />
                        </div>
                        : null}
                </Form>
            </Dialog>
        );
    }
}

/** Returns a sentence about the result of a change of many agents. */
export function summary(selected: Named[], result: Result, what: string): string {
    const failed = split(selected, result.failed).skipped.map(({ reason, agents }) => `Skipped ${firstNames(agents)}: ${reason}`);
    return [`${plural(result.done.length, "agent")} ${what}.`, ...failed].join(" ");
}
