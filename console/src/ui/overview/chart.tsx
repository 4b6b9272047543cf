/** One chart of the history. The charts have the same margins, so their times and the marks above them line up. */

import { Chart, type ChartOptions, Filler, LinearScale, LineController, LineElement, type Plugin, PointElement, Tooltip } from "chart.js";
import { Component, h } from "preact";
import type { HistoryMark } from "../../api/schema";
import { local } from "../../lib/time";
import type { Tone } from "../parts";
import { amount, type Interval, type Line, points, roundTimes } from "./series";

Chart.register(LineController, LineElement, PointElement, LinearScale, Tooltip, Filler);

/** Space beside the plot, in pixels. */
export const MARGINS = { left: 48, right: 16 };

/** Names of colours in `theme.css`. */
export const MARK_COLOURS: Record<HistoryMark["kind"], Tone> = { rollout: "busy", failover: "bad", node_stop: "idle", outage: "warn" };

const DARK = window.matchMedia("(prefers-color-scheme: dark)");
const COMPACT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

interface Props<T> {
    intervals: Interval<T>[];
    lines: Line<T>[];
    marks: HistoryMark[];
    /** What the chart shows, for screen readers. */
    summary: string;
}

function variable(name: string): string {
    return getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();
}

export class HistoryChart<T extends object> extends Component<Props<T>, object> {
    private chart: Chart<"line"> | undefined;
    private canvas: HTMLCanvasElement | undefined;

    private readonly hold = (element?: Element) => {
        this.canvas = element as HTMLCanvasElement | undefined;
    };

    /** Draws a line for each mark, and covers an outage. */
    private readonly markPlugin: Plugin<"line"> = {
        id: "marks",
        afterDatasetsDraw: ({ ctx, chartArea: { left, top, height }, scales }) => {
            const place = (time: string) => Math.max(left, Math.round(scales.x.getPixelForValue(Date.parse(time))));
            ctx.save();
            for (const { kind, at, until } of this.props.marks) {
                if (until) {
                    ctx.fillStyle = variable("warn-soft");
                    ctx.fillRect(place(at), top, place(until) - place(at), height);
                }
                ctx.fillStyle = `${variable(MARK_COLOURS[kind] ?? "idle")}90`;
                ctx.fillRect(place(at), top, 1, height);
            }
            ctx.restore();
        },
    };

    private readonly draw = () => {
        if (!this.chart) return;
        const { intervals, lines } = this.props;
        this.chart.data.datasets = lines.map((line) => ({
            label: line.label,
            data: points(intervals, line),
            borderColor: variable(line.colour),
            backgroundColor: `${variable(line.colour)}26`,
            fill: line.isFilled ? "origin" : false,
        }));
        this.chart.options = options(intervals);
        this.chart.update();
    };

    componentDidMount(): void {
        if (this.canvas) this.chart = new Chart(this.canvas, { type: "line", data: { datasets: [] }, options: options(this.props.intervals), plugins: [this.markPlugin] });
        DARK.addEventListener("change", this.draw);
        this.draw();
    }

    componentDidUpdate(previous: Props<T>): void {
        // Each response has its own list of marks. The page around the chart changes more often.
        if (previous.marks !== this.props.marks) this.draw();
    }

    componentWillUnmount(): void {
        DARK.removeEventListener("change", this.draw);
        this.chart?.destroy();
    }

    render(): JSX.Element {
        return <div class="chart" role="img" aria-label={this.props.summary}><canvas ref={this.hold} /></div>;
    }
}

function options(intervals: Interval<unknown>[]): ChartOptions<"line"> {
    const [min, max] = [intervals[0].start, intervals[intervals.length - 1].end];
    const text = (time: number) => local(new Date(time).toISOString());
    const day = (time: number) => new Date(time).toLocaleDateString("en", { month: "short", day: "numeric" });
    const label = (time: number) => (max - min > 2 * 86_400_000 ? day(time) : text(time).slice(11, 16));
    const ticks = { color: variable("quiet"), font: { family: variable("font"), size: 11 } };
    return {
        animation: false,
        maintainAspectRatio: false,
        interaction: { mode: "index", axis: "x", intersect: false },
        elements: { point: { radius: 0, hoverRadius: 3 }, line: { borderWidth: 1.5, borderJoinStyle: "round" } },
        scales: {
            x: {
                type: "linear",
                min,
                max,
                grid: { display: false, borderColor: variable("line-strong") },
                ticks: { ...ticks, maxRotation: 0, autoSkip: false, callback: (time) => label(Number(time)) },
                afterBuildTicks: (axis) => {
                    axis.ticks = roundTimes(min, max, axis.chart.width < 560 ? 4 : 10).map((value) => ({ value }));
                },
                afterFit: (axis) => {
                    axis.paddingRight = MARGINS.right;
                },
            },
            y: {
                min: 0,
                suggestedMax: 1,
                grid: { color: variable("line"), drawBorder: false, drawTicks: false },
                ticks: { ...ticks, maxTicksLimit: 4, autoSkip: false, precision: 0, padding: 6, callback: (value) => COMPACT.format(Number(value)) },
                afterFit: (axis) => {
                    axis.width = MARGINS.left;
                },
            },
        },
        plugins: {
            tooltip: {
                filter: (item) => !Number.isNaN(item.parsed.y),
                callbacks: {
                    title: ([item]) => (item ? `From ${text(intervals[Math.floor(item.dataIndex / 2)].start)}` : ""),
                    label: (item) => `${item.dataset.label}: ${amount(item.parsed.y)}`,
                },
            },
        },
    };
}
