/** One agent: why it is not connected, where it was, what it got, and all actions for it. */

import { h } from "preact";
import { get } from "../api/client";
import { type Agent, readList } from "../api/lists";
import { Problem } from "../api/problem";
import type { AgentDelivery } from "../api/schema";
import { overdueInWords } from "../lib/agents/files";
import { link } from "../lib/route";
import { local } from "../lib/time";
import { isServedByAnyNode, warningsInWords } from "../lib/words";
import { Actions } from "../ui/actions";
import { mayChangeRegistration, MoreActions } from "../ui/agents/more_actions";
import { Deliveries, FactsPanel, GroupsPanel, LabelsPanel, type Props, Timeline } from "../ui/agents/panels";
import { AgentQueries } from "../ui/agents/queries";
import { approve } from "../ui/agents/questions";
import { PageHeader } from "../ui/kit/page_header";
import { Live } from "../ui/live";
import { notifyFailure } from "../ui/notices";
import { Badge, Panel } from "../ui/parts";

type Data = Props & { deliveries: AgentDelivery[] };

/** No event announces that group files are overdue, or that an approval has ended. */
const REFRESH = 30_000;

async function load(id: string, signal: AbortSignal): Promise<Data> {
    const path = { agent_id: id };
    const [facts, commands] = await Promise.all([
        get("GET /v1/agents/{agent_id}/history", { path, signal }).catch(() => null),
        get("GET /v1/agents/{agent_id}/deliveries", { path, query: { limit: 20 }, signal }).catch(() => null),
    ]);
    // The record is from the same state as the history. Agent 000 has neither.
    const agent = (facts?.record as Agent | undefined) ?? (await readList("GET /agents", { query: { agents_list: id }, signal })).items[0];
    if (!agent) throw new Problem(`Agent ${id} does not exist, or you do not have permission to view it.`, 404);
    return { agent, facts: facts ?? {}, deliveries: commands?.deliveries ?? [] };
}

export function AgentPage(props: { id: string }): JSX.Element {
    const { id } = props;
    return (
        <Live
            id={id}
            kinds={["agent", "session", "delivery"]}
            about={`"${id}"`}
            every={REFRESH}
            header={<PageHeader title={`Agent ${id}`} parent={{ title: "Agents", href: link(["agents"]) }} />}
            load={(signal) => load(id, signal)}
            render={(data: Data) => <Shown {...data} />}
        />
    );
}

function Shown({ agent, facts, deliveries }: Data): JSX.Element {
    const why = agent.status !== "active" || facts.connection_closed ? facts.explanation : "";
    const warnings = [why, ...warningsInWords(facts), overdueInWords(facts)].filter(Boolean);
    const target = { ids: [agent.id], q: "", search: null, label: agent.name };
    const isManager = agent.id === "000";
    const obstacle = isServedByAnyNode(agent)
        ? "Wazuh 5.x agents do not support live queries."
        : agent.status === "active" ? "" : "Live queries are only available while the agent is active.";
    return (
        <div>
            <PageHeader title={agent.name} detail={<Badge state={agent.status} />} parent={{ title: "Agents", href: link(["agents"]) }}>
                {isManager ? null : <Actions target={target} only={["restart", "reconnect", "upgrade", "remove"]} removed={() => (location.hash = link(["agents"]))} />}
                {isManager ? null : <MoreActions agent={agent} />}
            </PageHeader>
            <div>
                {warnings.map((warning) => <p class="why" role="status">{warning}</p>)}
                {facts.may_enroll_until ? <Approval agent={agent} until={facts.may_enroll_until} /> : null}
            </div>
            <div class="columns">
                <FactsPanel agent={agent} facts={facts} />
                {isManager ? null : <div><GroupsPanel agent={agent} facts={facts} /><LabelsPanel agent={agent} /></div>}
            </div>
            <Panel title="Connection history"><Timeline agent={agent} facts={facts} /></Panel>
            <Panel title="Recent commands"><Deliveries deliveries={deliveries} /></Panel>
            {isManager ? null : <AgentQueries agent={agent.id} obstacle={obstacle} />}
        </div>
    );
}

function Approval({ agent, until }: { agent: Agent; until: string }): JSX.Element {
    return (
        <p class="preview beside" role="status">
            <span>Until {local(until)}, a machine that enrolls with this name takes over the registration.</span>
            {mayChangeRegistration() ? <button type="button" onClick={() => void approve(agent, "0s").catch(notifyFailure)}>Withdraw</button> : null}
        </p>
    );
}
