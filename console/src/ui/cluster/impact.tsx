/** What stops working if one host fails. */

import { h } from "preact";
import { get } from "../../api/client";
import type { FailureImpact, HostImpact } from "../../api/schema";
import { Live } from "../live";
import { Badge, Panel } from "../parts";

/** Each read asks some agents for their servers, so it is rare. */
const REFRESH_MS = 120_000;

const load = (signal: AbortSignal): Promise<FailureImpact> => get("GET /v1/cluster/impact", { signal });

/** `lost` has the ids of the nodes that are down. */
export function Impact(props: { state: string; lost: number[] }): JSX.Element {
    return (
        <Panel title="Impact if a host fails">
            <Live id={`impact ${props.state}`} kinds={[]} every={REFRESH_MS} load={load} render={(impact: FailureImpact) => list(impact, props.lost)} />
        </Panel>
    );
}

/** Says whether the host of a drained node is safe to stop. A new `state` of the cluster repeats the check. */
export function DrainVerdict({ node, state }: { node: number; state: string }): JSX.Element {
    const render = ({ items }: FailureImpact, hasFailed: boolean) => {
        const found = items.find((item) => item.node_id === node);
        if (!found || hasFailed) return null;
        const isCritical = found.effects.some(({ severity }) => severity === "critical");
        const isUncertain = !found.hosts_compared || found.enrollment_uncertain;
        const isIncomplete = found.not_checked.length > 0;
        const verdict =
            isCritical ? ", but stopping this host would cause an outage."
            : isUncertain ? ", but not everything could be checked, so stopping this host may not be safe."
            : isIncomplete ? ". No check has found a reason to keep this host running, but some checks were incomplete."
            : ". This host is safe to stop while the other nodes keep running.";
        return (
            <div role="status">
                <p class={isCritical || isUncertain ? "why" : isIncomplete ? "preview" : "fine"}>The drain has finished{verdict}</p>
                <p class="quiet">{[...found.effects.map(({ detail }) => detail), ...found.not_checked].join(" ")}</p>
            </div>
        );
    };
    return <Live key={state} id={`drained ${node}`} kinds={[]} every={REFRESH_MS} load={load} render={render} />;
}

function list(impact: FailureImpact, lost: number[]): JSX.Element {
    if (impact.single_host) return <p>This cluster has a single host, so it has no fault tolerance: everything stops while the host is down.</p>;
    const caveats = [...new Set(impact.items.flatMap((item) => item.not_checked))];
    const caveat = (text: string) => {
        const names = impact.items.filter((item) => item.not_checked.includes(text)).map(({ name }) => name);
        return <p key={text} class="quiet">{names.length < impact.items.length ? `${names.join(", ")}: ` : ""}{text}</p>;
    };
    return (
        <ul class="list impact">
            {impact.items.map((item) => host(item, lost.includes(item.node_id)))}
            {caveats.length > 0 ? <li key="caveats"><p><b>Limits of this check</b></p>{caveats.map(caveat)}</li> : null}
        </ul>
    );
}

function host({ node_id, name, effects, hosts_compared, enrollment_uncertain }: HostImpact, isDown: boolean): JSX.Element {
    const harmless = isDown ? <Badge state="already down" /> : <Badge state="no impact found" tone={hosts_compared && !enrollment_uncertain ? "good" : "idle"} />;
    const impact = effects.some(({ severity }) => severity === "critical") ? <Badge state="critical impact" tone="bad" /> : <Badge state="limited impact" tone="warn" />;
    return (
        <li key={String(node_id)}>
            <div class="beside"><b>{name}</b>{effects.length > 0 ? impact : harmless}</div>
            {effects.map(({ detail }) => <p key={detail}>{detail}</p>)}
        </li>
    );
}
