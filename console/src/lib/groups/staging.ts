/** The plan of a staged change, as the user types it and in words. */

import type { StagingPlan } from "../../api/schema";
import { typedNumber } from "../numbers";
import { timeText, typedSeconds } from "../settings/inputs";
import { count, plural } from "../time";

export type Plan = Partial<StagingPlan>;

export interface TypedPlan {
    canary: string;
    maxInFlight: string;
    stopAfter: string;
    soak: string;
}

/** Returns the seconds of a soak time, which may be 0. An empty text returns `undefined`. */
function typedSoak(text: string): number | undefined {
    if (text.trim() === "") return undefined;
    return /^0+ *(h|min|m|s)?$/i.test(text.trim()) ? 0 : typedSeconds(text);
}

export function typedPlan(plan: Plan): TypedPlan {
    return {
        canary: String(plan.canary ?? ""),
        maxInFlight: String(plan.max_in_flight ?? ""),
        stopAfter: String(plan.stop_after_failures ?? ""),
        soak: typeof plan.soak_seconds === "number" ? timeText(plan.soak_seconds) : "",
    };
}

/** Empty fields are left out, so that the defaults apply. */
export function parsePlan({ canary, maxInFlight, stopAfter, soak }: TypedPlan): Plan {
    const stop = stopAfter.replace(/\s/g, "");
    return {
        canary: typedNumber(canary),
        max_in_flight: typedNumber(maxInFlight),
        stop_after_failures: stop.endsWith("%") ? stop : typedNumber(stop),
        soak_seconds: typedSoak(soak),
    };
}

/** Only staged changes have a soak time. */
export function planInWords({ canary, max_in_flight: most, stop_after_failures: stop, soak_seconds: soak }: Plan): string {
    return [
        canary ? `${plural(canary, "canary agent")} ${soak === undefined ? "first" : "per platform"}` : "",
        most ? `at most ${count(most)} at a time` : "",
        soak ? `soak time ${timeText(soak)}` : "",
        stop ? `stops after ${stop} ${stop === 1 ? "failure" : "failures"}` : "",
    ].filter(Boolean).join(", ");
}
