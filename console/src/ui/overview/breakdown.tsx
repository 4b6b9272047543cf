/** Agents by version and by operating system. Each bar opens the list of its agents. */

import { h } from "preact";
import { counted } from "../../api/agent_choices";
import type { AgentOverview } from "../../api/schema";
import type { Choice } from "../../lib/agents/chips";
import { withValues } from "../../lib/query";
import { link } from "../../lib/route";
import { count } from "../../lib/time";
import { Meter } from "../parts";

/** Largest number of bars. If there are more values, the rarest share the last bar. */
const BARS = 6;

export function Breakdown({ agent_version: versions, agent_os: systems }: Pick<AgentOverview, "agent_version" | "agent_os">): JSX.Element {
    // Each Windows edition has its own name.
    const systemName = (platform: string) => (platform === "windows" ? "Windows" : systems.find(({ os }) => os.platform === platform)?.os.name ?? platform);
    return (
        <div class="columns breakdown">
            {chart("Versions", counted("version", versions.map((item) => [item.version, item.count])), (version) => version.replace(/^Wazuh /, ""))}
            {chart("Operating systems", counted("os", systems.map((item) => [item.os.platform, item.count])), systemName)}
        </div>
    );
}

function chart(title: string, choices: Choice[], nameOf: (value: string) => string): JSX.Element | null {
    if (choices.length === 0) return null;
    const sum = (list: Choice[]) => list.reduce((total, { agents = 0 }) => total + agents, 0);
    const bar = (first: Choice, index: number) => {
        const own = index < BARS - 1 ? [first] : choices.slice(index);
        return (
            <a key={first.value} href={link(["agents"], withValues({}, first.key, own.map(({ value }) => value)))}>
                <span>{own.length > 1 ? `${own.length} others` : nameOf(first.value)}</span>
                <Meter fraction={sum(own) / sum(choices)} />
                <b>{count(sum(own))}</b>
            </a>
        );
    };
    return <div><h3>{title}</h3>{choices.slice(0, BARS).map(bar)}</div>;
}
