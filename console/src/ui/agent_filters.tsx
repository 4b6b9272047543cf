/** Filters of the list of agents, except the search. They have many options, so they are rendered only if they changed. */

import { Component, h } from "preact";
import { get } from "../api/client";
import { AgentFilter } from "../lib/query";
import { value } from "./parts";

interface Choices {
    group: string[];
    node: string[];
    version: string[];
    os: string[];
}

interface Props {
    filter: AgentFilter;
    set: (filter: AgentFilter) => void;
    /** Whether the list has a filter or a search, which `clear` removes. */
    isFiltered: boolean;
    clear: () => void;
}

const STATUSES = ["active", "disconnected", "pending", "never_connected"];

export class AgentFilters extends Component<Props, Choices> {
    state: Choices = { group: [], node: [], version: [], os: [] };

    componentDidMount(): void {
        readChoices().then((choices) => this.setState(choices), () => undefined);
    }

    shouldComponentUpdate(next: Props, choices: Choices): boolean {
        const { filter, isFiltered } = this.props;
        return next.filter !== filter || next.isFiltered !== isFiltered || choices !== this.state;
    }

    render(): JSX.Element {
        const { filter, set, isFiltered, clear } = this.props;
        const choose = (key: keyof AgentFilter, name: string, values: string[]) => (
            <select aria-label={name} class={filter[key] ? "set" : ""} value={filter[key] ?? ""} onChange={(event) => set({ ...this.props.filter, [key]: value(event) })}>
                <option value="">{name}: any</option>
                {withSelected(values, filter[key]).map((item) => <option key={item} value={item}>{item.replace(/_/g, " ")}</option>)}
            </select>
        );
        const { group, node, version, os } = this.state;
        return (
            <div class="choices">
                {choose("status", "Status", STATUSES)}
                {choose("group", "Group", group)}
                {choose("node", "Node", node)}
                {choose("version", "Version", version)}
                {choose("os", "System", os)}
                {choose("files", "Files", ["synced", "not synced"])}
                <input
                    type="text"
                    class="condition"
                    placeholder="Condition, such as lastKeepAlive>1d"
                    aria-label="Condition in the query language"
                    value={filter.q ?? ""}
                    onChange={(event) => set({ ...this.props.filter, q: value(event) })}
                />
                {isFiltered ? <button type="button" class="plain" onClick={clear}>Clear</button> : null}
            </div>
        );
    }
}

/** A value of the address may be missing in the list, for example a group without agents. */
function withSelected(values: string[], selected: string | undefined): string[] {
    return selected && !values.includes(selected) ? [selected, ...values] : values;
}

async function readChoices(): Promise<Choices> {
    const { data } = await get("GET /overview/agents");
    const known = (values: (string | undefined)[]) =>
        [...new Set(values)].filter((item): item is string => Boolean(item) && item !== "N/A").sort();
    return {
        group: known(data.groups.map((group) => group.name)),
        node: known(data.nodes.map((node) => node.node_name)),
        version: known(data.agent_version.map((version) => version.version)),
        os: known(data.agent_os.map(({ os }) => os.platform)),
    };
}
