/** Reads the rows of a command's progress. */

import { canaryRows, platformOf } from "../lib/canaries";
import { type Wave, wavesOf } from "../lib/progress";
import { equals } from "../lib/query";
import { get } from "./client";
import { readList } from "./lists";
import type { CommandProgress } from "./schema";

/** Largest number of canaries that are split by platform. Their ids must fit into a URL. */
const MAX_CANARIES = 200;

/** Returns the waves. If each platform has its own canaries, it also has its own row. */
export async function readWaves(progress: CommandProgress, signal: AbortSignal): Promise<Wave[]> {
    const { command, canaries: total } = progress;
    const waves = wavesOf(progress, command.rollout);
    if (!total || total > MAX_CANARIES) return waves;
    const ids = progress.agents.slice(0, total).map((id) => String(id).padStart(3, "0"));
    const [rest, group] = [waves.slice(1), command.configuration?.group];
    const onlyCanariesStarted = rest.every(({ cells }) => cells.every(({ stage }) => stage === "held" || stage === "cancelled"));
    const [{ deliveries }, agents, members] = await Promise.all([
        get("GET /v1/commands/{command_id}", { path: { command_id: command.id }, query: { agents_list: ids, limit: total }, signal }),
        readList("GET /agents", { query: { agents_list: ids.join(","), select: "os.platform" }, signal }),
        group && onlyCanariesStarted && command.outcome !== "succeeded"
            ? readList("GET /agents", { query: { q: equals("group", group), select: "os.platform", distinct: true }, signal })
            : null,
    ]);
    const canaries = deliveries
        .sort((a, b) => ids.indexOf(a.agent) - ids.indexOf(b.agent))
        .map((delivery) => ({ ...delivery, platform: platformOf(agents.items.find(({ id }) => id === delivery.agent)?.os?.platform) }));
    const reported = members?.items.flatMap(({ os }) => os?.platform ?? []) ?? [];
    const expected = reported.filter((platform) => platform !== "unknown" && platform !== "N/A").map(platformOf);
    return [...canaryRows(canaries, expected, command), ...rest];
}
