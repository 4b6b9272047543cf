import display from "bootstrap-icons/pc-display.svg";
import searchIcon from "bootstrap-icons/search.svg";
import { h } from "preact";
import { can } from "../../api/permissions";
import { link } from "../../lib/route";
import { EmptyState } from "../kit/empty_state";

/** Stands in place of a list without agents. */
export function EmptyList(props: { search: string; hasFilter: boolean; clear: () => void }): JSX.Element {
    const { search, hasFilter, clear } = props;
    if (search || hasFilter) {
        const text = search ? "Only the selected columns are searched. Add the column you want to search, or remove a filter." : "Remove a filter to see more agents.";
        return (
            <EmptyState icon={searchIcon} title="No matching agents" text={text}>
                <button type="button" onClick={clear}>Show all agents</button>
            </EmptyState>
        );
    }
    if (!can("agent:create")) return <EmptyState icon={display} title="No agents" text="No agents are registered, or you do not have permission to view them." />;
    return (
        <EmptyState icon={display} title="No agents yet" text="Run one command on a machine, and it appears here within seconds.">
            <a class="button primary" href={link(["add-agent"])}>Add the first agent</a>
        </EmptyState>
    );
}
