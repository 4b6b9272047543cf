/** Active agents, events and restarts over time. */

import { Component, h } from "preact";
import { get } from "../../api/client";
import type { FleetHistory, Queries } from "../../api/schema";
import { link } from "../../lib/route";
import { count, local, zone } from "../../lib/time";
import { Tabs } from "../kit/tabs";
import { Live } from "../live";
import { Panel, Table } from "../parts";
import { HistoryChart } from "./chart";
import { MarkLegend, MarkList, MarkPins } from "./marks";
import { amount, type Interval, intervals, type Line, seconds, sum } from "./series";

type Range = NonNullable<Queries["GET /v1/history"]["range"]>;

const RANGES = new Map<Range, string>([["1h", "1 hour"], ["24h", "24 hours"], ["30d", "30 days"]]);

/** A new cluster shows 5 minutes. */
const FEWEST_BUCKETS = 10;

const AGENTS: Line[] = [
    { label: "Active", colour: "chart-1", isFilled: true, value: (counts) => counts.active },
    { label: "Lowest active", colour: "chart-3", value: (counts) => (counts.min_active < counts.active ? counts.min_active : null) },
    { label: "Registered", colour: "line-strong", value: (counts) => counts.registered },
];
const EVENTS: Line[] = [{ label: "Average rate", colour: "chart-2", isFilled: true, value: (counts, seconds) => counts.events / seconds }];
const RESTARTS: Line[] = [
    { label: "Confirmed", colour: "chart-4", isFilled: true, value: (counts) => counts.restarts },
    { label: "Unconfirmed", colour: "bad", isFilled: true, value: (counts) => counts.failed_restarts },
];

interface Shown {
    range: string;
    history: FleetHistory;
}

/** Without a known `range`, it shows 24 hours, or the whole history if that is shorter than 1 hour. */
export function HistoryPanel(props: { range: string | undefined }): JSX.Element {
    const wanted = [...RANGES.keys()].find((range) => range === props.range);
    const load = async (signal: AbortSignal): Promise<Shown> => {
        const read = async (range: Range) => ({ range, history: await get("GET /v1/history", { query: { range }, signal }) });
        const shown = await read(wanted ?? "24h");
        const first = shown.history.buckets.find((bucket) => bucket.counts);
        if (wanted || !first || Date.parse(shown.history.now) - Date.parse(first.at) >= 3_600_000) return shown;
        const { range, history } = await read("1h");
        const start = Math.min(history.buckets.findIndex((bucket) => bucket.counts), history.buckets.length - FEWEST_BUCKETS);
        return { range, history: { ...history, buckets: history.buckets.slice(Math.max(0, start)) } };
    };
    return <Live id={`history ${wanted}`} kinds={["node"]} every={10_000} load={load} render={panel} />;
}

function panel({ range, history }: Shown): JSX.Element {
    const tabs = [...RANGES].map(([name, title]) => ({ title, href: link([], { range: name }), isCurrent: name === range }));
    const list = intervals(history);
    return (
        <div class="history">
            <Panel title="History" action={<Tabs label="Time range" tabs={tabs} />}>
                {list.some((interval) => interval.counts)
                    ? charts(list, history)
                    : <p class="quiet">No history in this range.</p>}
            </Panel>
        </div>
    );
}

function charts(list: Interval[], { marks }: FleetHistory): JSX.Element {
    const stored = list.flatMap((interval) => (interval.counts ? [{ ...interval.counts, rate: interval.counts.events / seconds(interval) }] : []));
    // The last interval may be too short for a rate.
    const recent = list.filter((interval) => interval.counts).slice(-2);
    const rate = sum(recent, "events") / recent.reduce((total, interval) => total + seconds(interval), 0);
    const [lowest, peak] = [Math.min(...stored.map((counts) => counts.min_active)), Math.max(...stored.map((counts) => counts.rate))];
    const row = (title: string, figure: string, detail: string, lines: Line[]) => (
        <div class="series">
            <div>
                <h3>{title}</h3>
                <p class="figure">{figure}</p>
                <p class="quiet">{detail}</p>
                <p class="legend" aria-hidden="true">{lines.map((line) => <span><i class={line.isFilled ? "band" : ""} style={{ color: `var(--${line.colour})` }} />{line.label}</span>)}</p>
            </div>
            <div>
                {lines === AGENTS ? <MarkPins marks={marks} start={list[0].start} end={list[list.length - 1].end} /> : null}
                <HistoryChart intervals={list} lines={lines} marks={marks} summary={`${title}: ${figure}, ${detail}. The table below has all numbers.`} />
            </div>
        </div>
    );
    return (
        <div>
            {row("Active agents", count(stored[stored.length - 1].active), `lowest ${count(lowest)}`, AGENTS)}
            {row("Events per second", amount(rate), `recent average; peak ${amount(peak)}, total ${count(sum(list, "events"))}`, EVENTS)}
            {row("Confirmed restarts", count(sum(list, "restarts")), `${count(sum(list, "failed_restarts"))} sent but not confirmed`, RESTARTS)}
            <MarkLegend marks={marks} />
            <p class="quiet">Times are in your browser's time zone ({zone(new Date())}).</p>
            <MarkList marks={marks} />
            <Numbers intervals={list} />
        </div>
    );
}

/** The charts as a table. Its hundreds of rows exist only while it is open. */
class Numbers extends Component<{ intervals: Interval[] }, { isOpen: boolean }> {
    state = { isOpen: false };

    render(): JSX.Element {
        const { intervals } = this.props;
        const { isOpen } = this.state;
        const row = ({ start, counts }: Interval) => {
            const values = counts && [counts.active, counts.min_active, counts.registered, counts.events, counts.restarts, counts.failed_restarts];
            const cells = values ? values.map(count) : ["no data", "–", "–", "–", "–", "–"];
            return <tr key={String(start)}>{[local(new Date(start).toISOString()), ...cells].map((cell) => <td>{cell}</td>)}</tr>;
        };
        const head = ["From", "Active", "Lowest", "Registered", "Events", "Confirmed restarts", "Unconfirmed restarts"];
        const rows = isOpen ? intervals.slice(intervals.findIndex((interval) => interval.counts)).reverse().map(row) : [];
        return (
            <div class="numbers">
                <button type="button" class="plain" aria-expanded={String(isOpen)} onClick={() => this.setState({ isOpen: !isOpen })}>
                    {isOpen ? "Hide the table" : "Show as a table"}
                </button>
                {isOpen ? <Table label="History" head={head} rows={rows} empty="No data." /> : null}
            </div>
        );
    }
}
