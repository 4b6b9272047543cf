/** Policies that remove agents which have been gone for a long time. */

import hourglass from "bootstrap-icons/hourglass-split.svg";
import { Component, h } from "preact";
import { change, get } from "../../api/client";
import { can } from "../../api/permissions";
import type { RetentionPolicies, RetentionPolicy, RetentionPreview } from "../../api/schema";
import { ALL, policyInWords, subjectOf } from "../../lib/settings/retention";
import { count, plural } from "../../lib/time";
import { ask } from "../../ui/kit/confirmation";
import { EmptyState } from "../../ui/kit/empty_state";
import { PageHeader } from "../../ui/kit/page_header";
import { Live, reload } from "../../ui/live";
import { notify, notifyFailure } from "../../ui/notices";
import { Badge, Panel, Table, Time } from "../../ui/parts";
import { DueAgents, PREVIEWED, RetentionForm } from "../../ui/settings/retention_form";

/** Policies have no events, so the list is read again after this time. */
const REFRESH = 15_000;

function readPreview(group: string, signal?: AbortSignal): Promise<RetentionPreview> {
    return get("GET /v1/agents/retention/{group_id}", { path: { group_id: group }, query: { limit: PREVIEWED }, signal });
}

interface State {
    /** Group of the policy whose agents are listed. */
    listed: string | null;
}

export class RetentionPage extends Component<object, State> {
    state: State = { listed: null };

    private async send(request: Promise<{ message: string }>): Promise<void> {
        notify(`${(await request).message}.`);
        reload();
    }

    private resume(policy: RetentionPolicy): void {
        const path = { group_id: policy.group ?? ALL };
        const question = (preview: RetentionPreview) => ask({
            title: `Resume the policy for ${subjectOf(policy)}?`,
            body: <div class="preview"><DueAgents preview={preview} /></div>,
            action: `Remove ${plural(preview.policy.due, "agent")}`,
            isDangerous: true,
            run: () => this.send(change("POST /v1/agents/retention/{group_id}/confirm", { path })),
        });
        readPreview(path.group_id).then(question, notifyFailure);
    }

    private remove(policy: RetentionPolicy, all: RetentionPolicy[]): void {
        const general = all.find((one) => one.group === null && one !== policy);
        const instead = general ? `Members not covered by another group's policy fall back to the fleet-wide policy: ${policyInWords(general)}` : "This policy will not remove any more agents.";
        ask({
            title: `Remove the policy for ${subjectOf(policy)}?`,
            body: policy.group === null ? instead : `Members will follow the policies of their other groups. ${instead}`,
            action: "Remove the policy",
            isDangerous: true,
            run: () => this.send(change("DELETE /v1/agents/retention/{group_id}", { path: { group_id: policy.group ?? ALL } })),
        });
    }

    private row(policy: RetentionPolicy, all: RetentionPolicy[]): JSX.Element {
        const group = policy.group ?? ALL;
        const due = `${count(policy.due)} now, ${count(policy.due_within_7_days)} within 7 days`;
        return (
            <tr key={group}>
                <td>{subjectOf(policy)} {policy.paused_since ? <Badge state="paused" /> : null}</td>
                <td class="wrap">{policyInWords(policy)}</td>
                <td>{policy.max_percent} %</td>
                <td>{policy.due + policy.due_within_7_days > 0 ? <button type="button" class="plain" onClick={() => this.setState({ listed: group })}>{due}</button> : "none"}</td>
                <td class="right">
                    {can("agent:delete")
                        ? <span class="actions">
                            {policy.paused_since ? <button type="button" class="primary" onClick={() => this.resume(policy)}>Review</button> : null}
                            <RetentionForm policy={policy} existing={all} />
                            <button type="button" class="danger" onClick={() => this.remove(policy, all)}>Remove</button>
                        </span>
                        : null}
                </td>
            </tr>
        );
    }

    private page({ policies, next_check: next }: RetentionPolicies): JSX.Element {
        const listed = policies.find((policy) => (policy.group ?? ALL) === this.state.listed);
        const empty = <EmptyState icon={hourglass} title="No retention policies" text="A policy automatically removes agents that have been offline for too long. You can preview the affected agents before you save the policy." />;
        return (
            <div>
                <PageHeader title="Retention" about="Remove stale agents automatically. A group's policy overrides the fleet-wide policy. For an agent in several groups, the longest period applies.">
                    {can("agent:delete") ? <RetentionForm existing={policies} /> : null}
                </PageHeader>
                {policies.some((policy) => policy.paused_since)
                    ? <p class="why">A policy is paused because it would remove an unusually large number of agents, or because of a long cluster outage. Check that these agents are really gone.</p>
                    : null}
                <Table label="Retention policies" head={["Agents", "Policy", "Daily limit", "Due", ""]} rows={policies.map((policy) => this.row(policy, policies))} empty={empty} />
                {next && policies.length > 0 ? <p class="quiet">Next run: <Time at={next} />.</p> : null}
                {listed
                    ? <Panel title={`Due for removal: ${subjectOf(listed)}`}>
                        <Live id={JSON.stringify(listed)} kinds={[]} load={(signal) => readPreview(listed.group ?? ALL, signal)} render={(preview: RetentionPreview) => <DueAgents preview={preview} />} />
                    </Panel>
                    : null}
            </div>
        );
    }

    render(): JSX.Element {
        const load = (signal: AbortSignal) => get("GET /v1/agents/retention", { signal });
        return <Live id="retention" kinds={[]} every={REFRESH} load={load} render={(data: RetentionPolicies) => this.page(data)} />;
    }
}
