/** The rule that selects members of a group. Its preview is always visible before it can be saved. */

import { Component, h } from "preact";
import { change, get } from "../../api/client";
import { can } from "../../api/permissions";
import type { Responses } from "../../api/schema";
import { TYPING } from "../../lib/pace";
import { link } from "../../lib/route";
import { count, plural } from "../../lib/time";
import { capitalized } from "../../lib/words";
import { GroupFrame } from "../../ui/group/frame";
import { ask } from "../../ui/kit/confirmation";
import { Live, reload } from "../../ui/live";
import { notify, notifyFailure } from "../../ui/notices";
import { Field, Panel, value } from "../../ui/parts";

type Status = Responses["GET /v1/groups/{group_id}/rule"];
type Preview = Responses["GET /v1/groups/{group_id}/rule/preview"];

/** Agents that a preview names. */
const NAMED = 20;

/** The progress of a rule has no events. */
const REFRESH = 5_000;

const SECRETS = "Agents report their own names, labels and system details, so any enrolled agent can make itself match a rule. The rule therefore adds no agent while this group's files hold a secret.";

export function RulePage({ name }: { name: string }): JSX.Element {
    const load = (signal: AbortSignal) => get("GET /v1/groups/{group_id}/rule", { path: { group_id: name }, signal });
    const editor = (status: Status) => <RuleEditor group={name} status={status} />;
    const content = () => name === "default"
        ? <Panel title="Automatic members"><p class="quiet">The default group cannot have a membership rule. This group holds the agents that are not assigned to any other group.</p></Panel>
        : <Live id={name} kinds={["group", "agent"]} every={REFRESH} load={load} render={editor} />;
    return <GroupFrame name={name} tab="rule" content={content} />;
}

/** Without `rule`, it is the preview of the removal. */
function readPreview(group: string, rule?: string, signal?: AbortSignal): Promise<Preview> {
    return get("GET /v1/groups/{group_id}/rule/preview", { path: { group_id: group }, query: { rule, limit: NAMED }, signal });
}

interface State {
    /** `null` until the user types. */
    text: string | null;
    /** The text after the user has paused. */
    previewed: string;
}

class RuleEditor extends Component<{ group: string; status: Status }, State> {
    state: State = { text: null, previewed: "" };
    private timer: number | undefined;

    componentWillUnmount(): void {
        window.clearTimeout(this.timer);
    }

    private edit(text: string): void {
        this.setState({ text });
        window.clearTimeout(this.timer);
        this.timer = window.setTimeout(() => this.setState({ previewed: text.trim() }), TYPING);
    }

    /** Asks with a new preview. Without `rule`, the rule is removed. */
    private async review(rule?: string): Promise<void> {
        const { group } = this.props;
        const path = { group_id: group };
        const run = async () => {
            const { message } = await (rule ? change("PUT /v1/groups/{group_id}/rule", { path, json: { rule } }) : change("DELETE /v1/groups/{group_id}/rule", { path }));
            this.setState({ text: null, previewed: "" });
            notify(message);
            reload();
        };
        const body = <div>{rule ? <p><code>{rule}</code></p> : null}{preview(await readPreview(group, rule))}{rule ? <p class="why">{SECRETS}</p> : null}</div>;
        ask({ title: `${rule ? "Set" : "Remove"} the membership rule for group ${group}?`, body, action: `${rule ? "Set" : "Remove"} the rule`, isDangerous: !rule, run });
    }

    render(): JSX.Element {
        const { group, status: { rule, progress } } = this.props;
        const [saved, { previewed }] = [rule?.rule ?? "", this.state];
        const text = this.state.text ?? saved;
        const isChanged = text.trim() !== "" && (text.trim() !== saved || Boolean(rule?.warning));
        const mayChange = can("group:modify_assignments") && can("agent:modify_group");
        const submit = (event: Event) => {
            event.preventDefault();
            if (isChanged) this.review(text.trim()).catch(notifyFailure);
        };
        const members = rule
            ? <p><a href={link(["agents"], { group })}>{plural(rule.automatic_members, "automatic member")} and {plural(rule.manual_members, "manual member")}</a>. The rule never removes manual members.</p>
            : <p class="quiet">This group has no membership rule. Add a rule to have agents join and leave automatically as they enroll or change.</p>;
        return (
            <Panel title="Automatic members">
                <div>{members}{rule?.warning ? finding(rule.warning) : null}</div>
                <div>{progress ? <p class="preview" role="status">The rules are being applied: {count(progress.checked)} of {plural(progress.total, "agent")} checked.</p> : null}</div>
                <form class="rule" onSubmit={submit}>
                    <Field label="Rule" hint="Fields: name, ip, registerIP, version, os.platform and other os.* fields. Examples: name=web-* (begins with), name~web (contains), ip=10.1.0.0/16. Combine conditions with a semicolon (AND) or a comma (OR).">
                        <input autocomplete="off" placeholder="os.platform=windows;name=dc-*" readOnly={!mayChange} value={text} onInput={(event) => this.edit(value(event))} />
                    </Field>
                    <div>
                        {isChanged && previewed ? <Live id={previewed} kinds={[]} load={(signal) => readPreview(group, previewed, signal)} render={preview} /> : null}
                    </div>
                    <p class="why">{SECRETS}</p>
                    <footer>
                        {mayChange && rule ? <button type="button" class="danger" onClick={() => void this.review().catch(notifyFailure)}>Remove rule</button> : null}
                        {mayChange ? <button type="submit" class="primary" disabled={!isChanged}>Review and save</button> : null}
                    </footer>
                </form>
            </Panel>
        );
    }
}

function finding(text: string): JSX.Element {
    return <p class="finding warn">{capitalized(text)}.</p>;
}

function preview({ joining, leaving, staying, manual_members: manual, over_limit: overLimit, warnings = [] }: Preview): JSX.Element {
    const line = (label: string, { total, agents }: Preview["joining"]) => (
        <p class="agent-names">
            <b>{label}: {plural(total, "agent")}.</b> {agents.map(({ name }) => name).join(", ")}{total > agents.length ? ` and ${count(total - agents.length)} more` : ""}
        </p>
    );
    return (
        <div class="preview" role="status">
            {line("Joining", joining)}
            {line("Leaving", leaving)}
            <p>Staying: {plural(staying, "automatic member")} and {plural(manual, "manual member")}.</p>
            {warnings.map(finding)}
            {overLimit > 0 ? <p class="bad-text">{plural(overLimit, "agent")} cannot join, because the maximum number of groups per agent has been reached.</p> : null}
        </div>
    );
}
