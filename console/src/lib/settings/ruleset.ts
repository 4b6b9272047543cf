/** The ruleset and its hosts, in words. */

import type { RulesetHostInfo } from "../../api/schema";
import { plural } from "../time";

export const FOLDERS = ["rules", "decoders", "lists"];

export const HOST_STATES: Record<RulesetHostInfo["state"], string> = {
    loaded: "The analysis daemon has loaded the current files.",
    loading: "The node has not confirmed the current files yet.",
    down: "The node is unreachable. It will load the files when it is back.",
    stopped: "The analysis daemon is not responding. Restart the manager.",
    refused: "The analysis daemon rejected the current files and is still using the previous ruleset.",
    failed: "The node cannot read or write the files.",
};

export function folderOf(path: string): string {
    return path.split("/")[0];
}

/** Returns what happens with a change, for the question before it. */
export function trialInWords(hosts: RulesetHostInfo[]): string {
    if (hosts.length === 0) return "No Wazuh manager is connected, or you do not have permission to view it. The change will be rejected unless a manager can validate it.";
    const others = hosts.length > 1 ? ` If validation passes, all ${plural(hosts.length, "host")} load the change.` : " If validation fails, the host keeps its current files.";
    return `The change is validated on one host first, which takes a few seconds.${others} A few alerts may be lost during the reload.`;
}
