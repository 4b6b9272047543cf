/** Leader changes and sync latency on one time axis, because a slow disk often causes an election. */

import { h } from "preact";
import { get } from "../../api/client";
import type { ClusterHistory, ClusterPeriod } from "../../api/schema";
import { type Member, memberName } from "../../lib/members";
import { count, plural } from "../../lib/time";
import { type Period, Strip } from "../kit/strip";
import { Live } from "../live";
import { HistoryChart, MARGINS } from "../overview/chart";
import type { Line } from "../overview/series";
import { Panel } from "../parts";
import { leaderChanges, leaderships, withGaps } from "./periods";

const REFRESH_MS = 15_000;
const COLOURS = ["chart-1", "chart-2", "chart-4", "chart-3", "text"];

export function latency(milliseconds: number): string {
    return milliseconds < 1 ? "under 1 ms" : `${count(milliseconds)} ms`;
}

export function LastHour({ members }: { members: Member[] }): JSX.Element {
    const load = (signal: AbortSignal) => get("GET /v1/cluster/history", { signal });
    const id = `last hour of ${members.find((member) => member.leader)?.node_id}`;
    return <Panel title="The last hour"><Live id={id} kinds={[]} every={REFRESH_MS} load={load} render={(history: ClusterHistory) => charts(history, members)} /></Panel>;
}

function charts({ periods }: ClusterHistory, members: Member[]): JSX.Element | null {
    if (periods.length === 0) return null;
    const lines = members.map((member, index): Line<ClusterPeriod> => ({
        label: memberName(member),
        colour: COLOURS[index % COLOURS.length],
        value: (period) => period.members.find(({ node_id }) => node_id === member.node_id)?.sync_ms ?? null,
    }));
    const parts = leaderships(periods).map(({ start, end, leader }): Period => {
        if (leader === undefined) return { start, end, tone: "bad", text: "No contact with a leader" };
        const { label, colour } = lines[members.findIndex(({ node_id }) => node_id === leader)] ?? { label: `Node ${leader}`, colour: "idle" };
        return { start, end, tone: "good", colour, text: `${label} was the leader` };
    });
    const changes = plural(leaderChanges(periods), "change");
    const peak = latency(Math.max(0, ...periods.flatMap((period) => period.members.map(({ sync_ms }) => sync_ms))));
    const legend = [...lines, { label: "No contact with a leader", colour: "bad" }];
    return (
        <div>
            <div class="series">
                <div><h3>Leader</h3><p class="figure">{changes}</p></div>
                <div style={{ marginLeft: `${MARGINS.left}px`, marginRight: `${MARGINS.right}px` }}>
                    <Strip start={parts[0].start} end={parts[parts.length - 1].end} periods={parts} label={`Leader: ${changes}`} />
                </div>
            </div>
            <div class="series">
                <div><h3>Disk sync latency (ms)</h3><p class="figure">{peak}</p><p class="quiet">highest sustained latency on any node</p></div>
                <HistoryChart intervals={withGaps(periods)} lines={lines} marks={[]} summary={`Disk sync latency: at most ${peak}`} />
            </div>
            <p class="legend" aria-hidden="true">{legend.map(({ label, colour }) => <span><i style={{ color: `var(--${colour})` }} />{label}</span>)}</p>
            <p class="quiet">As seen by the node you are connected to. Restarting that node clears this history.</p>
        </div>
    );
}
