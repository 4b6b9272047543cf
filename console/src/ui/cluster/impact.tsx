/** What stops working if one host fails. */

import { h } from "preact";
import { get } from "../../api/client";
import type { FailureImpact, HostImpact } from "../../api/schema";
import { Live } from "../live";
import { Badge, Panel } from "../parts";

/** Each read asks some agents for their servers, so it is rare. */
const REFRESH_MS = 120_000;

export function Impact(props: { state: string }): JSX.Element {
    const load = (signal: AbortSignal): Promise<FailureImpact> => get("GET /v1/cluster/impact", { signal });
    return (
        <Panel title="What stops working if a host fails">
            <Live id={`impact ${props.state}`} kinds={[]} every={REFRESH_MS} load={load} render={list} />
        </Panel>
    );
}

function list(impact: FailureImpact): JSX.Element {
    if (impact.single_host) return <p>This cluster has a single host, so it has no fault tolerance: everything stops while the host is down.</p>;
    return <ul class="list impact">{impact.items.map(host)}</ul>;
}

function host({ node_id, name, effects, not_checked }: HostImpact): JSX.Element {
    return (
        <li key={String(node_id)}>
            <b>{name}</b>
            {effects.length === 0 ? <p>Nothing that was checked stops working.</p> : null}
            {effects.map(({ severity, detail }) => <p key={detail}><Badge state={severity} tone={severity === "critical" ? "bad" : "warn"} /> {detail}</p>)}
            {not_checked.map((text) => <p key={text} class="quiet">Not checked: {text}</p>)}
        </li>
    );
}
