/** The periods of a node's history, as the charts need them. */

import type { ClusterPeriod } from "../../api/schema";
import type { Interval } from "../overview/series";

/** A time with one leader, or without one. */
export interface Leadership {
    start: number;
    end: number;
    leader: number | undefined;
}

/** Returns the periods, and a gap wherever the node was paused. */
export function withGaps(periods: ClusterPeriod[]): Interval<ClusterPeriod>[] {
    return periods.flatMap((period, index) => {
        const [start, end, next] = [period.at, period.until, periods[index + 1]?.at ?? period.until].map(Date.parse);
        return [{ start, end, counts: period }, ...(next > end ? [{ start: end, end: next, counts: null }] : [])];
    });
}

/** Joins adjacent periods that have the same leader. */
export function leaderships(periods: ClusterPeriod[]): Leadership[] {
    const joined: Leadership[] = [];
    for (const { at, until, leader } of periods) {
        const [last, start, end] = [joined[joined.length - 1], Date.parse(at), Date.parse(until)];
        if (last?.end === start && last.leader === leader) last.end = end;
        else joined.push({ start, end, leader });
    }
    return joined;
}

/** Counts how often another node became the leader. */
export function leaderChanges(periods: ClusterPeriod[]): number {
    const leaders = periods.flatMap(({ leader }) => leader ?? []);
    return leaders.filter((leader, index) => index > 0 && leader !== leaders[index - 1]).length;
}
