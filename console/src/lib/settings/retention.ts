/** Retention policies, as forms and as sentences. */

import type { RetentionPolicy } from "../../api/schema";
import { typedNumber } from "../numbers";
import { typedTime } from "./inputs";

/** Stands for all agents where a group is expected. */
export const ALL = "all";

export interface RetentionValues {
    group: string;
    disconnected: string;
    neverConnected: string;
    percent: string;
}

export function retentionValues(policy?: RetentionPolicy): RetentionValues {
    return {
        group: policy?.group ?? ALL,
        disconnected: policy?.disconnected_for ?? "",
        neverConnected: policy?.never_connected_for ?? "",
        percent: String(policy?.max_percent ?? 10),
    };
}

/** Returns the body of the request that sets a policy. */
export function retentionBody({ disconnected, neverConnected, percent }: RetentionValues): Record<string, string | number | undefined> {
    const share = typedNumber(percent.replace("%", ""));
    if (share !== undefined && (share < 1 || share > 100)) throw new Error("The daily limit must be between 1% and 100%.");
    return { disconnected_for: typedTime(disconnected), never_connected_for: typedTime(neverConnected), max_percent: share };
}

export function subjectOf({ group }: RetentionPolicy): string {
    return group === null ? "all agents" : `group ${group}`;
}

export function policyInWords({ disconnected_for: disconnected, never_connected_for: never }: RetentionPolicy): string {
    const cases = [disconnected && `have been disconnected for ${disconnected}`, never && `have not connected within ${never} of registration`];
    return disconnected || never ? `Removes agents that ${cases.filter(Boolean).join(", or ")}.` : "Removes no agents.";
}
