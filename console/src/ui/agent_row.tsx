/** One row of the list of agents. It is rendered only if something in it changed, because the list changes with each key. */

import { Component, h } from "preact";
import type { Agent } from "../api/lists";
import { matchesFirst, splitAtMatches } from "../lib/agents/matches";
import { Column, isSameRow, labelsOf } from "../lib/columns";
import { link } from "../lib/route";
import { Badge, Time } from "./parts";

interface Props {
    index: number;
    /** `undefined` until it was read. */
    agent: Agent | undefined;
    columns: Column[];
    /** Text whose matches are marked. */
    search: string;
    isSelected: boolean;
    /** Whether all agents are selected, so that no single one can be. */
    isFixed: boolean;
    isActive: boolean;
    /** `isRange`: whether the user holds Shift. */
    toggle: (index: number, isRange: boolean) => void;
    /** Changes when relative times on the page have to change. */
    tick: number;
}

export class AgentRow extends Component<Props, {}> {
    shouldComponentUpdate(next: Props): boolean {
        const changed = (Object.keys(next) as (keyof Props)[]).filter((key) => next[key] !== this.props[key]);
        // Each response has new objects, often for the same agents.
        return changed.some((key) => key !== "agent" || !isSameRow(next.columns, next.agent, this.props.agent));
    }

    render(): JSX.Element {
        const { index, agent, columns, search, isSelected, isFixed, isActive, toggle } = this.props;
        const place = { "aria-rowindex": index + 2 };
        if (!agent) return <tr class="waiting" {...place}><td colSpan={columns.length + 1}>…</td></tr>;
        const state = [isSelected ? "selected" : "", isActive ? "active-row" : ""].join(" ");
        return (
            <tr class={state} {...place}>
                <td class="check">
                    <input type="checkbox" aria-label={`Select ${agent.name}`} checked={isSelected} disabled={isFixed} onClick={(event: MouseEvent) => toggle(index, event.shiftKey)} />
                </td>
                {columns.map((column) => <td key={column.id} class={`c-${column.id}`}>{cell(column, agent, column.searched ? search : "")}</td>)}
            </tr>
        );
    }
}

function cell(column: Column, agent: Agent, search: string): JSX.Element {
    const text = column.text(agent);
    switch (column.id) {
        case "name":
            return <a href={link(["agents", agent.id])} title={text}>{marked(text, search)}</a>;
        case "status":
            return <span title={agent.offlineReason}><Badge state={text} /></span>;
        case "files":
            return <Badge state={text} />;
        case "offline":
        case "seen":
        case "event":
        case "added":
            return <Time at={text} />;
        case "group":
            return <span title={text}>{marked(matchesFirst(agent.group ?? [], search).join(", "), search)}</span>;
        case "os":
            return <span title={text}>{marked(text.replace(/^Microsoft /, ""), search)}</span>;
        case "labels":
            return <span title={text}>{text ? matchesFirst(labelsOf(agent), search).map((label) => <span class="label">{marked(label, search)}</span>) : "–"}</span>;
        default:
            return <span title={text}>{marked(text, search)}</span>;
    }
}

function marked(text: string, search: string): (JSX.Element | string)[] {
    return text ? splitAtMatches(text, search).map((part, index) => (index % 2 === 1 ? <mark>{part}</mark> : part)) : ["–"];
}
