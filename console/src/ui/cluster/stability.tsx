/** Node failures and times without a leader. */

import { h } from "preact";
import { get } from "../../api/client";
import type { FleetHistory } from "../../api/schema";
import { plural } from "../../lib/time";
import { type Period, Strip } from "../kit/strip";
import { Live } from "../live";
import { MARK_COLOURS } from "../overview/chart";
import { MarkList } from "../overview/marks";
import { Panel } from "../parts";

const REFRESH_MS = 30_000;

export function Stability(): JSX.Element {
    const load = (signal: AbortSignal) => get("GET /v1/history", { query: { range: "24h" }, signal });
    return <Panel title="Failovers in the last 24 hours"><Live id="stability" kinds={["node"]} every={REFRESH_MS} load={load} render={strip} /></Panel>;
}

function strip(history: FleetHistory): JSX.Element {
    const marks = history.marks.filter(({ kind }) => kind !== "rollout");
    const [start, end] = [history.buckets.find(({ counts }) => counts)?.at ?? history.now, history.now].map(Date.parse);
    const periods = marks.map(({ kind, at, until = at, detail }): Period => ({ start: Date.parse(at), end: Date.parse(until), tone: MARK_COLOURS[kind] ?? "idle", text: detail }));
    return (
        <div>
            <Strip start={start} end={end} periods={[{ start, end, tone: "good", text: "The cluster had a leader" }, ...periods]} label={plural(marks.length, "event")} />
            {marks.length > 0 ? <MarkList marks={marks} /> : <p class="quiet">No node failures or outages recorded.</p>}
        </div>
    );
}
