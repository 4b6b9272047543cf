/** The ruleset and its hosts, in words. */

import type { RulesetHostInfo } from "../../api/schema";
import { plural } from "../time";

export const FOLDERS = ["rules", "decoders", "lists"];

export const HOST_STATES: Record<RulesetHostInfo["state"], string> = {
    loaded: "Its analysis daemon uses the current files.",
    loading: "The node has not reported on the current files yet.",
    down: "The node does not run. It loads the files when it returns.",
    stopped: "Its analysis daemon does not respond. Start the manager.",
    refused: "Its analysis daemon refuses the current files, and keeps its previous ones.",
    failed: "The node cannot read or write the files.",
};

export function folderOf(path: string): string {
    return path.split("/")[0];
}

/** Returns what happens with a change, for the question before it. */
export function trialInWords(hosts: RulesetHostInfo[]): string {
    if (hosts.length === 0) return "You see no host that could try this change. Without one, the cluster refuses it.";
    const others = hosts.length > 1 ? ` Only if it accepts the change, all ${plural(hosts.length, "host")} load it.` : " If it refuses the change, it keeps its files.";
    return `One host tries this change, which takes some seconds.${others} A reload can lose a few alerts.`;
}
