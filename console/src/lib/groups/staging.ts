/** The plan of a staged change, as the user types it and in words. */

import type { StagingPlan } from "../../api/schema";
import { typedNumber } from "../numbers";
import { count, plural } from "../time";

export type Plan = Partial<StagingPlan>;

export interface TypedPlan {
    canary: string;
    maxInFlight: string;
    stopAfter: string;
    soak: string;
}

const UNITS: [name: string, seconds: number][] = [["h", 3_600], ["min", 60], ["s", 1]];

/** Returns a number of seconds in the largest unit that loses nothing, such as `5 min` or `90 s`. */
export function exactDuration(seconds: number): string {
    const [unit, size] = UNITS.find(([, size]) => seconds >= size && seconds % size === 0) ?? ["s", 1];
    return `${seconds / size} ${unit}`;
}

/** Returns the seconds in a text such as `5 min`, `5m` or `90s`. An empty text returns `undefined`. */
export function typedSeconds(text: string): number | undefined {
    const typed = text.trim().toLowerCase();
    if (typed === "" || typed === "0") return typedNumber(typed);
    const [, number, unit] = /^(\d+) *(h|min|m|s)$/.exec(typed) ?? [];
    const size = UNITS.find(([name]) => unit && name.startsWith(unit))?.[1];
    if (!size) throw new Error(`"${text.trim()}" is not a duration such as 90 s, 5 min or 1 h.`);
    return Number(number) * size;
}

export function typedPlan(plan: Plan): TypedPlan {
    return {
        canary: String(plan.canary ?? ""),
        maxInFlight: String(plan.max_in_flight ?? ""),
        stopAfter: String(plan.stop_after_failures ?? ""),
        soak: typeof plan.soak_seconds === "number" ? exactDuration(plan.soak_seconds) : "",
    };
}

/** Empty fields are left out, so that the defaults apply. */
export function parsePlan({ canary, maxInFlight, stopAfter, soak }: TypedPlan): Plan {
    const stop = stopAfter.replace(/\s/g, "");
    return {
        canary: typedNumber(canary),
        max_in_flight: typedNumber(maxInFlight),
        stop_after_failures: stop.endsWith("%") ? stop : typedNumber(stop),
        soak_seconds: typedSeconds(soak),
    };
}

export function planInWords({ canary, max_in_flight: most, stop_after_failures: stop, soak_seconds: soak }: Plan): string {
    return [
        canary ? `${plural(canary, "canary agent")} first` : "",
        most ? `at most ${count(most)} at a time` : "",
        soak ? `soak time ${exactDuration(soak)}` : "",
        stop ? `stops after ${stop} ${stop === 1 ? "failure" : "failures"}` : "",
    ].filter(Boolean).join(", ");
}
