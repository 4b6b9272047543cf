/** The agents that have enrolled since this part appeared. */

import { Component, h } from "preact";
import { type Agent, type Page, readList } from "../../api/lists";
import { link } from "../../lib/route";
import { plural } from "../../lib/time";
import { Live } from "../live";
import { Badge, Table } from "../parts";

const SHOWN = 10;

/** What happens next, by the status of a new agent. */
const STEPS: Record<string, string> = {
    never_connected: "Enrolled. Waiting for its first connection.",
    pending: "Connected. Waiting for its first keepalive.",
    disconnected: "Connected, but has since disconnected.",
};

export class Arrivals extends Component<object, object> {
    /** Highest id at the first read. New agents get higher ones. */
    private lastId: string | undefined;

    private async load(signal: AbortSignal): Promise<Page<Agent>> {
        this.lastId ??= (await readList("GET /agents", { query: { select: "id", sort: "-id", limit: 1 }, signal })).items[0]?.id ?? "000";
        return readList("GET /agents", { query: { q: `id>${this.lastId}`, sort: "-id", limit: SHOWN }, signal });
    }

    render(): JSX.Element {
        return <div aria-live="polite"><Live id="" kinds={["agent"]} load={(signal) => this.load(signal)} render={shown} /></div>;
    }
}

function shown({ items, total }: Page<Agent>): JSX.Element {
    const waiting = (
        <div>
            <p><Badge state="waiting" tone="busy" /> New agents appear here within seconds.</p>
            <p class="quiet">If nothing appears, check the command's output, and make sure that the machine can reach the nodes' enrollment and agent ports.</p>
        </div>
    );
    const row = (agent: Agent) => (
        <tr key={agent.id}>
            <td class="wrap"><a href={link(["agents", agent.id])}>{agent.name}</a></td>
            <td><Badge state={agent.status} /></td>
            <td class="wrap">{STEPS[agent.status] ?? [agent.os?.name, agent.version].filter(Boolean).join(", ")}</td>
            <td class="wrap">{agent.group?.join(", ") ?? "–"}</td>
        </tr>
    );
    return (
        <div>
            <Table label="New agents" head={["Agent", "Status", "Details", "Groups"]} rows={items.map(row)} empty={waiting} />
            {total > items.length ? <p class="quiet">{plural(total - items.length, "more new agent")}.</p> : null}
        </div>
    );
}
