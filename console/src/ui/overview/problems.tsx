/** What needs attention: one row for each problem. */

import { h } from "preact";
import { countWaiting } from "../../api/agents";
import { get } from "../../api/client";
import { connection, health } from "../../api/nodes";
import type { ClusterProblem, Problems } from "../../api/schema";
import { doubt, isLeaderless } from "../../lib/health";
import { link } from "../../lib/route";
import { count, duration, local, plural } from "../../lib/time";
import { Following } from "../frame/following";
import { Live } from "../live";
import { Badge, Panel } from "../parts";
import { Fix } from "./fixes";

/** Number of rows before the others are unfolded. */
const SHOWN = 5;

interface Data extends Problems {
    /** Connected agents without their current group files. They become a problem only if they wait for long. */
    waiting: number;
    /** Whether the list was read without a leader. */
    isStale: boolean;
}

async function load(signal: AbortSignal): Promise<Data> {
    const wasLeaderless = isLeaderless(health.value);
    const [problems, waiting] = await Promise.all([get("GET /v1/problems", { query: { limit: 100 }, signal }), countWaiting(signal).catch(() => 0)]);
    return { ...problems, waiting, isStale: wasLeaderless || isLeaderless(health.value) };
}

export function ProblemList(): JSX.Element {
    const render = (data: Data, hasFailed: boolean) => <Attention data={data} hasFailed={hasFailed} />;
    return <Live id="problems" kinds={["node", "command", "group"]} every={10_000} load={load} render={render} />;
}

/** It follows the health itself, because a refresh does not end while no node responds. */
class Attention extends Following<{ data: Data; hasFailed: boolean }, unknown> {
    protected readonly sources = [health, connection];

    render(): JSX.Element {
        const { data, hasFailed } = this.props;
        const { problems, waiting, complete } = data;
        const reason = doubt(health.value, !hasFailed && !data.isStale && connection.value.state === "connected", problems.length);
        if (!reason && problems.length + waiting === 0) {
            return complete ? <p class="fine" role="status">Nothing needs attention.</p> : <p class="quiet" role="status">No problems found in the resources you have access to.</p>;
        }
        const waits = <a href={link(["agents"], { status: "active", files: "not synced" })}>Some connected agents</a>;
        return (
            <div>
                <div>{reason ? <p class="why" role="status">{reason}</p> : null}</div>
                <div>{problems.length > 0 ? list(data) : null}</div>
                {waiting > 0 ? <p class="preview" role="status">{waits} are still waiting for their group files.</p> : null}
            </div>
        );
    }
}

function list({ problems, total }: Problems): JSX.Element {
    const rows = problems.map(row);
    return (
        <Panel title={`${plural(total, "problem")} ${total === 1 ? "needs" : "need"} attention`}>
            <ul class="problems">{rows.slice(0, SHOWN)}</ul>
            {rows.length > SHOWN ? <details><summary>{rows.length - SHOWN} more</summary><ul class="problems">{rows.slice(SHOWN)}</ul></details> : null}
            {total > rows.length ? <p class="quiet"><code>muster problems</code> lists the other {count(total - rows.length)}.</p> : null}
        </Panel>
    );
}

/** Returns the page of the object that has the problem. */
function target({ agent, group, command, node, interface: name }: ClusterProblem): string | undefined {
    if (agent) return link(["agents", agent]);
    if (group) return link(["groups", group]);
    if (command) return link(["commands", String(command)]);
    if (node) return name ? link(["managers", node]) : link(["cluster"]);
    return undefined;
}

function row(problem: ClusterProblem): JSX.Element {
    const { kind, node, group, command, agent, severity, since, detail } = problem;
    return (
        <li key={[kind, node, problem.interface, group, command, agent, problem.count === undefined && detail].join()}>
            <Badge state={severity ?? "problem"} tone={severity === "critical" ? "bad" : "warn"} />
            <p>{target(problem) ? <a href={target(problem)}>{detail}</a> : detail}</p>
            <span class="quiet">{since ? <time dateTime={since} title={`Since ${local(since)}`}>for {duration(Math.max(1000, Date.now() - Date.parse(since)))}</time> : null}</span>
            <Fix problem={problem} />
        </li>
    );
}
