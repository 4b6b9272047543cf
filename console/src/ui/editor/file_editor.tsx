/** The editor for all files. It keeps a draft, checks the text while the user types, and shows a diff before it saves. */

import { Component, h } from "preact";
import { type EditableFile, type StoredFile, stored } from "../../api/editable_file";
import { Problem, problemFrom, reason } from "../../api/problem";
import type { ConfigurationFinding } from "../../api/schema";
import { decode, EDITOR_LIMIT, encode, isSame } from "../../lib/editor/content";
import { type Draft, laterDraft, remainingDraft } from "../../lib/editor/drafts";
import { TYPING } from "../../lib/pace";
import { bytes } from "../../lib/time";
import { ask, type Question } from "../kit/confirmation";
import { notify, notifyFailure } from "../notices";
import { Panel } from "../parts";
import { CodeArea } from "./code_area";
import { Conflict } from "./conflict";
import { ContentDiff, DiffView } from "./diff_view";
import { draftKey, drafts } from "./drafts";
import { Findings, remark } from "./findings";
import { Transfer } from "./transfer";

/** What the question before a save shows below the diff, and what its answer does. */
export interface SaveStep {
    fields: JSX.Element;
    action?: Question["action"];
    write: EditableFile["write"];
}

interface Props {
    file: EditableFile;
    /** Replaces `effect` and `write` of the file. */
    prepare?: (content: Uint8Array) => Promise<SaveStep>;
    /** The file as the page has last read it. */
    saved: StoredFile;
}

interface State {
    saved: StoredFile;
    draft: Draft | null;
    findings: ConfigurationFinding[];
    isChecked: boolean;
}

/** Each file needs an editor of its own: give it the name of the file as `key`. */
export class FileEditor extends Component<Props, State> {
    private readonly storageKey = draftKey(this.props.file.name);
    state: State = { saved: this.props.saved, draft: null, findings: [], isChecked: true };
    private timer: number | undefined;
    private aborter = new AbortController();
    private area: CodeArea | undefined;
    private isOpen = true;
    private readonly store = () => drafts.set(this.storageKey, this.state.draft);

    componentWillMount(): void {
        this.setDraft(drafts.get(this.storageKey), this.props.saved);
        window.addEventListener("pagehide", this.store);
    }

    componentWillReceiveProps({ saved }: Props): void {
        if (saved !== this.props.saved) this.follow(saved);
    }

    componentWillUnmount(): void {
        this.isOpen = false;
        window.removeEventListener("pagehide", this.store);
        window.clearTimeout(this.timer);
        this.aborter.abort();
        this.store();
    }

    /** Continues with another version of the file. What the user typed stays. */
    private follow(saved: StoredFile): void {
        const known = this.state.saved;
        if (saved.exists !== known.exists || !isSame(saved.bytes, known.bytes)) this.setDraft(this.state.draft, saved);
    }

    private setDraft(next: Draft | null, saved = this.state.saved): void {
        const draft = remainingDraft(next, saved.text ?? "");
        this.aborter.abort();
        this.setState({ saved, draft, findings: draft ? this.state.findings : [], isChecked: !draft || !this.props.file.check });
        window.clearTimeout(this.timer);
        this.timer = window.setTimeout(() => void this.pause(), TYPING);
    }

    private edit(text: string): void {
        const { draft, saved } = this.state;
        this.setDraft({ base: draft?.base ?? saved.text ?? "", text });
    }

    private async pause(): Promise<void> {
        this.store();
        const [{ draft }, { check }] = [this.state, this.props.file];
        if (!draft || !check) return;
        this.aborter = new AbortController();
        const { signal } = this.aborter;
        const findings = await check(draft.text, signal).catch((error) => [remark(`The file could not be validated: ${reason(error)}`)]);
        if (!signal.aborted) this.setState({ findings, isChecked: true });
    }

    private upload(content: Uint8Array): void {
        const { text } = decode(content);
        if (text === null || this.state.saved.text === null) this.review(content);
        else this.edit(text);
    }

    private review(content: Uint8Array): void {
        const [{ file, prepare }, { saved, findings }] = [this.props, this.state];
        const question = ({ fields, action = "Save the file", write }: SaveStep) => {
            const body = (
                <div>
                    <ContentDiff before={saved} after={decode(content)} />
                    {file.check ? <Findings findings={findings} /> : null}
                    {fields}
                </div>
            );
            ask({ title: `Save ${file.name}?`, body, action, run: () => this.save(saved, content, write) });
        };
        const step = prepare?.(content) ?? file.effect().then((effect) => ({ fields: <p class="why">{effect}</p>, write: file.write }));
        step.then(question, notifyFailure);
    }

    /** `reviewed` is the version with which the user has compared the content. */
    private async save(reviewed: StoredFile, content: Uint8Array, write: SaveStep["write"]): Promise<void> {
        const [{ file }, { draft: sent }] = [this.props, this.state];
        const current = await file.read();
        if (!isSame(current, reviewed.exists ? reviewed.bytes : null)) {
            if (this.isOpen) this.follow(stored(current));
            throw new Problem("Nothing was saved, because the file has changed in the meantime. Cancel and review the changes.", 409);
        }
        try {
            const { message, warnings } = await write(content, current === null);
            // A trial of rules can take minutes. The user may close the dialog and continue, also in a new editor.
            const saved = stored(content);
            const later = laterDraft(this.isOpen ? this.state.draft : drafts.get(this.storageKey), sent, saved.text ?? "");
            drafts.set(this.storageKey, later);
            if (this.isOpen) this.setDraft(later, saved);
            this.setState({ findings: warnings.map(remark) });
            notify(message);
        } catch (error) {
            // The messages stay beside the text, where the user corrects it.
            const { detail, remediation } = problemFrom(error);
            this.setState({ findings: [detail, ...remediation.split("\n")].filter(Boolean).map(remark) });
            throw error;
        }
    }

    private discard(draft: Draft): void {
        const body = <div><p>You will lose these changes:</p><DiffView before={draft.base} after={draft.text} /></div>;
        ask({ title: "Discard your draft?", body, action: "Discard the draft", isDangerous: true, run: async () => this.setDraft(null) });
    }

    render(): JSX.Element {
        const [{ file }, { saved, draft, findings, isChecked }] = [this.props, this.state];
        const text = draft?.text ?? saved.text;
        const content = () => (draft ? encode(draft.text, saved.lineEnd) : saved.bytes);
        const hasConflict = draft !== null && draft.base !== (saved.text ?? "");
        const isFatal = findings.some((finding) => finding.is_fatal);
        const isValid = draft && file.check && isChecked && !isFatal && findings.every((finding) => finding.line > 0);
        const transfer = <Transfer path={file.path} content={content} upload={file.isWritable ? (uploaded) => this.upload(uploaded) : undefined} />;
        return (
            <Panel title={file.path} action={transfer}>
                <div>{hasConflict ? <Conflict draft={draft} saved={saved.text ?? ""} resolve={(next) => this.setDraft({ base: saved.text ?? "", text: next })} /> : null}</div>
                {text === null
                    ? <p class="quiet">This file ({bytes(saved.bytes.length)}) cannot be edited here. The editor only opens UTF-8 text up to {bytes(EDITOR_LIMIT)}.</p>
                    : <CodeArea
                        ref={(area: CodeArea | undefined) => (this.area = area)}
                        label={file.name}
                        text={text}
                        isXml={file.isXml}
                        marked={new Set(findings.map((finding) => finding.line))}
                        edit={file.isWritable ? (next) => this.edit(next) : undefined}
                    />}
                <div id="findings" role="status">
                    <Findings findings={findings} select={(line) => this.area?.select(line)} />
                    {isValid ? <p>No syntax errors found.</p> : null}
                </div>
                <footer class="editor-footer">
                    <span class="quiet">{this.note()}</span>
                    {draft ? <button type="button" onClick={() => this.discard(draft)}>Discard</button> : null}
                    {file.isWritable && text !== null
                        ? <button type="button" class="primary" disabled={!draft || !isChecked || isFatal || hasConflict} onClick={() => this.review(content())}>Review and save</button>
                        : null}
                </footer>
            </Panel>
        );
    }

    private note(): string {
        const { saved, draft } = this.state;
        if (!this.props.file.isWritable) return "This file is read-only.";
        if (draft) return `Unsaved draft. It is kept until you ${drafts.isAtRisk ? "reload or " : ""}close this tab.`;
        return saved.exists ? "" : "This file does not exist yet. Type or upload its content.";
    }
}
