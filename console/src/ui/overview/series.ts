/** The numbers of the history, as charts and texts need them. */

import type { FleetHistory, HistoryCounts } from "../../api/schema";
import { count } from "../../lib/time";

/** A bucket with its times in milliseconds. The last one ends now. */
export interface Interval<T = HistoryCounts> {
    start: number;
    end: number;
    /** Null for a gap. */
    counts: T | null;
}

export interface Line<T = HistoryCounts> {
    label: string;
    /** Name of a colour in `theme.css`. */
    colour: string;
    isFilled?: boolean;
    /** Null leaves the interval out. */
    value: (counts: T, seconds: number) => number | null;
}

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

export function intervals({ buckets, step_seconds: step, now }: FleetHistory): Interval[] {
    return buckets.map(({ at, counts }) => {
        const start = Date.parse(at);
        return { start, end: Math.min(start + step * 1000, Date.parse(now)), counts: counts ?? null };
    });
}

/** Returns the length of an interval. One that has just begun counts as a second. */
export function seconds({ start, end }: Interval<unknown>): number {
    return Math.max(1, (end - start) / 1000);
}

/** Returns two points for each interval, so that one between two gaps is a line too. */
export function points<T extends object>(list: Interval<T>[], line: Line<T>): { x: number; y: number }[] {
    return list.flatMap((interval) => {
        const y = (interval.counts && line.value(interval.counts, seconds(interval))) ?? Number.NaN;
        return [{ x: interval.start, y }, { x: interval.end, y }];
    });
}

export function sum(list: Interval[], name: keyof HistoryCounts): number {
    return list.reduce((total, { counts }) => total + (counts?.[name] ?? 0), 0);
}

/** Returns a count, or a rate with the digits that matter. */
export function amount(value: number): string {
    return value >= 100 || Number.isInteger(value) ? count(Math.round(value)) : String(Number(value.toPrecision(2)));
}

/** Returns at most `limit` round times between two times, in the time zone of the browser. */
export function roundTimes(start: number, end: number, limit: number): number[] {
    const steps = [MINUTE, 2 * MINUTE, 5 * MINUTE, 10 * MINUTE, 20 * MINUTE, 3 * HOUR, 6 * HOUR, 12 * HOUR, 3 * DAY, 5 * DAY];
    const step = steps.find((step) => (end - start) / step <= limit) ?? 10 * DAY;
    const times = [];
    const time = new Date(start);
    // Steps of the calendar stay round when summer time begins or ends.
    for (time.setHours(0, 0, 0, 0); time.getTime() <= end; time.setMinutes(time.getMinutes() + step / MINUTE)) {
        if (time.getTime() >= start) times.push(time.getTime());
    }
    return times;
}

/** Groups items by their position, so that the first items of two groups are at least `distance` apart. */
export function clusters<T>(items: T[], position: (item: T) => number, distance: number): T[][] {
    const groups: T[][] = [];
    for (const item of [...items].sort((a, b) => position(a) - position(b))) {
        const last = groups[groups.length - 1];
        if (last && position(item) - position(last[0]) < distance) last.push(item);
        else groups.push([item]);
    }
    return groups;
}
