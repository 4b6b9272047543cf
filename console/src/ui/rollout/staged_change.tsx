/** What a staged change of group files contains, and why it was rolled back. */

import { h } from "preact";
import { can } from "../../api/permissions";
import type { Command, Delivery } from "../../api/schema";
import { link } from "../../lib/route";
import { rollbackInWords } from "../../lib/words";
import { Changes } from "../group/version_diff";
import { Panel } from "../parts";
import { evidenceOf } from "./evidence_dialog";

/** `first` is the first failed delivery. */
export function Rollback({ command, first }: { command: Command; first: Delivery | undefined }): JSX.Element {
    const group = command.configuration?.group;
    return (
        <div class="notice bad rollback" role="status">
            <div>
                <p><b>Rolled back: {rollbackInWords(command.stopped_by)}.</b></p>
                {first ? <p><a href={link(["agents", first.agent])}>{first.name ?? first.agent}</a>: {evidenceOf(first)}</p> : null}
                <p>The group keeps its previous files, and agents that got the change get them back.</p>
            </div>
            {group ? <a class="button" href={link(["groups", group])}>Edit the files</a> : null}
        </div>
    );
}

export function StagedChange({ command: { configuration } }: { command: Command }): JSX.Element | null {
    if (!configuration?.group || !can("group:read")) return null;
    const { group, version, message } = configuration;
    return (
        <Panel title={`Version ${version}`} action={<a href={link(["groups", group, "history"])}>History of {group}</a>}>
            <div>{message ? <p class="agent-names">{message}</p> : null}</div>
            <Changes group={group} version={version} />
        </Panel>
    );
}
