import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";
import { leaderChanges, leaderships, withGaps } from "../src/ui/cluster/periods";
import { amount, clusters, intervals, points, roundTimes, sum } from "../src/ui/overview/series";

const at = (seconds: number) => new Date(seconds * 1000).toISOString();
const counts = { active: 5, min_active: 5, registered: 6, events: 600, restarts: 0, failed_restarts: 0 };
const buckets = [{ at: at(0), counts }, { at: at(300), counts: null }, { at: at(600), counts }];
const list = intervals({ step_seconds: 300, now: at(660), buckets, marks: [], index: 1 });

test("a gap is not zero, and the last rate counts the time so far", () => {
    const rates = points(list, { label: "", colour: "", value: ({ events }, seconds) => events / seconds });
    deepEqual(rates.map(({ y }) => y), [2, 2, Number.NaN, Number.NaN, 10, 10]);
    equal(rates[5].x, 660_000);
    equal(sum(list, "events"), 1200);
});

test("amounts have the digits that matter", () => {
    deepEqual([0, 0.0333, 2.55001, 99, 12345.6].map(amount), ["0", "0.033", "2.6", "99", "12,346"]);
});

test("labels of times are round in the local time zone", () => {
    const start = new Date(2026, 0, 10, 13, 7).getTime();
    deepEqual(roundTimes(start, start + 86_400_000, 4).map((time) => new Date(time).getHours()), [18, 0, 6, 12]);
    deepEqual(roundTimes(start, start + 3_600_000, 4).map((time) => new Date(time).getMinutes()), [20, 40, 0]);
});

test("marks that would overlap share a pin", () => {
    deepEqual(clusters([100, 0, 39, 40, 0, 70], (place) => place, 40), [[0, 0, 39], [40, 70], [100]]);
});

test("a pause is a gap, and the return of the same leader is no change", () => {
    const periods = [[0, 30, 1], [30, 40, 1], [40, 42], [42, 50, 1], [70, 80, 1], [80, 90, 2]]
        .map(([start, end, leader]) => ({ at: at(start), until: at(end), leader, members: [] }));
    deepEqual(leaderships(periods).map(({ start, end }) => [start / 1000, end / 1000]), [[0, 40], [40, 42], [42, 50], [70, 80], [80, 90]]);
    deepEqual(withGaps(periods).filter((interval) => !interval.counts), [{ start: 50_000, end: 70_000, counts: null }]);
    equal(leaderChanges(periods), 1);
});
