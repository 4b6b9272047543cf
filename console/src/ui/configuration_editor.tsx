/** Editor for the `agent.conf` of a group. It checks the text while the user types, and again when it is saved. */

import { Component, h } from "preact";
import { change, getText } from "../api/client";
import { can } from "../api/permissions";
import { problemFrom } from "../api/problem";
import { readList } from "../api/lists";
import type { ConfigurationFinding } from "../api/schema";
import { lineErrors } from "../lib/agent_conf";
import { plural } from "../lib/time";
import { notify } from "./notices";
import { Panel, value } from "./parts";

interface Props {
    group: string;
    text: string;
}

interface State {
    saved: string;
    text: string;
    findings: ConfigurationFinding[];
    isChecked: boolean;
    isSaving: boolean;
    agents: number | null;
}

/** Height of a line in pixels, as in the style sheet. */
const LINE_HEIGHT = 19;

/** Time without typing after which the text is checked. */
const TYPING = 300;

const EMPTY: ConfigurationFinding = {
    line: 0,
    message: "The file is empty. To remove all settings of the group, write <agent_config></agent_config>.",
    effect: "",
    is_fatal: true,
};

/** Reads the file of a group. A group without the file returns an empty text. */
export async function readConfiguration(group: string, signal?: AbortSignal): Promise<string> {
    const options = signal ? { signal } : {};
    const path = { group_id: group, file_name: "agent.conf" };
    const files = await readList("GET /groups/{group_id}/files", { path, query: { search: "agent.conf" }, ...options });
    const isThere = files.items.some((file) => file.filename === "agent.conf");
    return isThere ? getText("GET /groups/{group_id}/files/{file_name}", { path, query: { raw: true }, ...options }) : "";
}

export class ConfigurationEditor extends Component<Props, State> {
    state: State = { saved: this.props.text, text: this.props.text, findings: [], isChecked: true, isSaving: false, agents: null };
    private timer: number | undefined;
    private area: HTMLTextAreaElement | undefined;
    private numbers: HTMLElement | undefined;
    private aborter = new AbortController();

    /** Shows the file when it was changed elsewhere. What the user typed stays. */
    componentWillReceiveProps({ text }: Props): void {
        const { saved, text: typed, isSaving } = this.state;
        if (text === saved || text === this.props.text || isSaving) return;
        if (typed !== saved) this.collide(text);
        else this.setState({ saved: text, text, findings: [], isChecked: true });
    }

    componentWillUnmount(): void {
        window.clearTimeout(this.timer);
        this.aborter.abort();
    }

    private edit(text: string): void {
        this.aborter.abort();
        this.setState({ text, isChecked: false });
        window.clearTimeout(this.timer);
        this.timer = window.setTimeout(() => void this.check(text), TYPING);
    }

    private async check(text: string): Promise<void> {
        this.aborter.abort();
        const { signal } = (this.aborter = new AbortController());
        if (!text.trim()) return this.setState({ findings: [EMPTY], isChecked: true });
        const body = new Blob([text], { type: "application/octet-stream" });
        try {
            const checked = await change("POST /v1/agent-conf/check", { body, signal, isDryRun: true });
            const groups = await readList("GET /groups", { query: { groups_list: this.props.group }, signal });
            const agents = groups.items[0]?.count ?? 0;
            if (!signal.aborted) this.setState({ findings: checked.findings, isChecked: true, agents });
        } catch (error) {
            if (!signal.aborted) this.fail(error);
        }
    }

    /** Only an error in the file has to be corrected before the next attempt. */
    private fail(error: unknown): void {
        const problem = problemFrom(error);
        const found = problem.status === 400 ? lineErrors(problem.detail, this.state.text) : [];
        const findings = found.map((item) => ({ line: item.line, message: item.text, effect: "refused", is_fatal: true }));
        const other = { line: 0, message: problem.detail, effect: "", is_fatal: false };
        this.setState({ findings: findings.length > 0 ? findings : [other], isChecked: true, isSaving: false });
    }

    /** Writes the file. An empty text removes it: an undo may restore a group that had none. */
    private async write(text: string): Promise<void> {
        const path = { group_id: this.props.group, path: "agent.conf" };
        if (!text.trim()) {
            await change("DELETE /v1/groups/{group_id}/files/{path}", { path });
            return;
        }
        const body = new Blob([text], { type: "application/octet-stream" });
        await change("PUT /v1/groups/{group_id}/files/{path}", { path, body });
    }

    private async save(): Promise<void> {
        const { text, saved, agents } = this.state;
        this.setState({ isSaving: true });
        try {
            const current = await readConfiguration(this.props.group);
            if (current !== saved) return this.collide(current);
            await this.write(text);
            this.setState({ saved: text, isSaving: false });
            notify(`agent.conf of group ${this.props.group} saved. ${plural(agents ?? 0, "agent")} get it with the next keepalive.`, async () => {
                await this.write(saved);
                this.setState({ saved, text: saved, findings: [] });
                notify("The former agent.conf is back.");
            });
        } catch (error) {
            this.fail(error);
        }
    }

    /** Another user saved the file first. The next check allows to replace it. */
    private collide(current: string): void {
        const message = "Another user has changed this file since you opened it. Copy your changes and discard them to see it.";
        this.setState({ saved: current, isSaving: false, findings: [{ line: 0, message, effect: "", is_fatal: true }] });
    }

    private go(line: number): void {
        const { area } = this;
        if (!area || line < 1) return;
        const lines = this.state.text.split("\n");
        const start = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, 0);
        area.focus();
        area.setSelectionRange(start, start + (lines[line - 1]?.length ?? 0));
        area.scrollTop = (line - 4) * LINE_HEIGHT;
    }

    render(): JSX.Element {
        const { text, saved, findings, isChecked, isSaving, agents } = this.state;
        const isWritable = can("group:update_config");
        const isFatal = findings.some((finding) => finding.is_fatal);
        const isChanged = text !== saved;
        const isValid = isChecked && !isFatal && findings.every((finding) => finding.line > 0);
        const marked = new Set(findings.map((finding) => finding.line));
        const lines = text.split("\n").length;
        const affected = agents === null ? "" : ` This changes the settings of ${plural(agents, "agent")}.`;
        return (
            <Panel title="agent.conf">
                <div class="editor" style={{ height: `${(lines + 2) * LINE_HEIGHT}px` }}>
                    <ol class="numbers" aria-hidden="true" ref={(element) => (this.numbers = element as HTMLElement | undefined)}>
                        {Array.from({ length: lines }, (_, index) => <li key={String(index)} class={marked.has(index + 1) ? "marked" : ""}>{index + 1}</li>)}
                    </ol>
                    <textarea
                        ref={(element) => (this.area = element as HTMLTextAreaElement | undefined)}
                        aria-label={`agent.conf of group ${this.props.group}`}
                        aria-describedby="findings"
                        spellCheck={false}
                        wrap="off"
                        readOnly={!isWritable}
                        value={text}
                        onInput={(event) => this.edit(value(event))}
                        onScroll={() => this.numbers && this.area && (this.numbers.scrollTop = this.area.scrollTop)}
                    />
                </div>
                <div id="findings" role="status">
                    {findings.map((finding, index) => (
                        <p key={String(index)} class={finding.is_fatal ? "finding bad" : "finding warn"}>
                            {finding.line > 0 ? <button type="button" class="plain" onClick={() => this.go(finding.line)}>Line {finding.line}</button> : null}
                            {" "}{finding.option ? <code>{finding.option}</code> : null} {finding.message}
                            {finding.effect ? <span class="quiet"> ({finding.effect})</span> : null}
                        </p>
                    ))}
                    {isChanged && isValid ? <p>The file is valid.{affected}</p> : null}
                </div>
                {isWritable
                    ? <footer>
                        <button type="button" disabled={!isChanged || isSaving} onClick={() => this.setState({ text: saved, findings: [], isChecked: true })}>Discard changes</button>
                        <button type="button" class="primary" disabled={!isChanged || !isChecked || isFatal || isSaving} onClick={() => void this.save()}>Save</button>
                    </footer>
                    : <p class="quiet">Your roles allow you to read this file only.</p>}
            </Panel>
        );
    }
}
