/** The daemons of one node, and their statistics. */

import { h } from "preact";
import { get } from "../../api/client";
import { changed } from "../../api/lists";
import type { Anything, NodeDaemons } from "../../api/schema";
import { counters } from "../../lib/settings/statistics";
import { count } from "../../lib/time";
import { Live } from "../../ui/live";
import { Badge, Panel, Time } from "../../ui/parts";

/** Statistics have no events, so they are read again after this time. */
const REFRESH = 10_000;

export function Daemons({ node }: { node: string }): JSX.Element {
    const path = { node_id: node };
    const readStatus = async (signal: AbortSignal) => {
        const [response, ruleset] = await Promise.all([get("GET /cluster/{node_id}/status", { path, signal }), get("GET /v1/ruleset", { signal }).catch(() => null)]);
        return { daemons: changed(response)[0] ?? {}, hasManager: ruleset?.hosts.some((host) => host.node === node) ?? true };
    };
    const readStatistics = async (signal: AbortSignal) => {
        // A daemon that does not run is a failed item.
        const response = await get("GET /cluster/{node_id}/daemons/stats", { path, signal });
        return response.data.affected_items.length > 0 ? response.data.affected_items : changed(response);
    };
    return (
        <div class="columns">
            <Panel title="Statistics"><Live id={node} kinds={[]} every={REFRESH} load={readStatistics} render={statistics} /></Panel>
            <Panel title="Daemons"><Live id={node} kinds={["node"]} load={readStatus} render={status} /></Panel>
        </div>
    );
}

function statistics(daemons: Anything[]): JSX.Element {
    const daemon = ({ name, uptime, metrics }: Anything) => (
        <div key={String(name)}>
            <p><b>{String(name)}</b> <span class="quiet">started <Time at={typeof uptime === "string" ? uptime : null} /></span></p>
            <dl class="counters" tabIndex={0}>{counters(metrics).flatMap(([label, number]) => [<dt>{label}</dt>, <dd>{Number.isInteger(number) ? count(number) : number}</dd>])}</dl>
        </div>
    );
    return <div>{daemons.map(daemon)}</div>;
}

function status({ daemons, hasManager }: { daemons: NodeDaemons; hasManager: boolean }): JSX.Element {
    if (!hasManager) return <p><Badge state="no manager" /> No Wazuh manager is connected to this node, so there are no daemons to show.</p>;
    const named = (state: string) => Object.keys(daemons).filter((name) => daemons[name] === state).map((name) => name.replace(/^wazuh-/, "")).join(", ");
    return (
        <div>
            <dl>{["running", "stopped"].flatMap((state) => [<dt><Badge state={state} tone={state === "running" ? "good" : "idle"} /></dt>, <dd>{named(state) || "none"}</dd>])}</dl>
            <p class="quiet">This is the status reported to Wazuh API clients. It lists the daemons that these clients expect, even if the host does not run them. See the Managers page for actual faults.</p>
        </div>
    );
}
