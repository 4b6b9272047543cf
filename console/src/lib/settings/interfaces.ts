/** Interfaces between a node and the Wazuh manager on its host. */

import type { ClusterProblem } from "../../api/schema";

/** What each interface does, by its name in problems and metrics. */
const PURPOSES: Record<string, string> = {
    events: "Forwards events to the analysis daemon.",
    spool: "Buffers events while the analysis daemon is down or slow.",
    responses: "Delivers active responses, and replies for FIM and inventory.",
    assessments: "Delivers requests for SCA results.",
    database: "Writes all agents to global.db.",
    keys: "Writes client.keys.",
    groups: "Creates a folder for each group.",
    router: "Publishes the inventory.",
    ruleset: "Writes and loads the ruleset.",
};

export interface InterfaceState {
    name: string;
    purpose: string;
    fault: string | undefined;
}

/** Returns the interfaces of a node, those with a fault first. A node without a manager has only those that report a fault. */
export function interfacesOf(node: string, isHost: boolean, problems: ClusterProblem[]): InterfaceState[] {
    const own = problems.filter((problem) => problem.interface && problem.node === node);
    const faults = new Map(own.map((problem) => [problem.interface ?? "", problem.detail]));
    const names = new Set([...faults.keys(), ...(isHost ? Object.keys(PURPOSES) : [])]);
    return [...names].map((name) => ({ name, purpose: PURPOSES[name] ?? "", fault: faults.get(name) }));
}
