/** The statistics, the log and the configuration of one node. With an upstream manager, the configuration is its `ossec.conf`. */

import { Component, h } from "preact";
import { change, get, getBytes } from "../../api/client";
import { type EditableFile, type StoredFile, stored } from "../../api/editable_file";
import { changed } from "../../api/lists";
import { can } from "../../api/permissions";
import type { LogLine } from "../../api/schema";
import { link } from "../../lib/route";
import { FileEditor } from "../../ui/editor/file_editor";
import { PageHeader } from "../../ui/kit/page_header";
import { Live } from "../../ui/live";
import { Badge, Panel, Time, type Tone, value } from "../../ui/parts";
import { Listing } from "../../ui/settings/listing";
import { Daemons } from "./daemons";

/** The log has no events, so it is read again after this time. */
const REFRESH = 10_000;

/** Newest lines that are read. */
const LINES = 200;

/** Beginning of what a node without an upstream manager returns in place of `ossec.conf`. */
const OWN_SETTINGS = "<!-- Settings of a muster node";

const LEVELS: Record<string, Tone> = { error: "bad", warning: "warn", info: "idle" };

function configuration(node: string): EditableFile {
    const path = { node_id: node };
    return {
        name: `configuration of ${node}`,
        path: "ossec.conf",
        isXml: true,
        isWritable: can("cluster:update_config"),
        read: (signal) => getBytes("GET /cluster/{node_id}/configuration", { path, query: { raw: true }, signal }),
        effect: async () => `This replaces ossec.conf for the manager on ${node}, and takes effect when that manager restarts. Other hosts are not affected.`,
        write: async (bytes) => {
            changed(await change("PUT /cluster/{node_id}/configuration", { path, body: new Blob([bytes], { type: "application/octet-stream" }), isSentOnce: true }));
            return { message: `Configuration saved. Restart the manager on ${node} to apply it.`, warnings: [] };
        },
    };
}

export class ManagerPage extends Component<{ node: string }, { level: string }> {
    state = { level: "" };

    render(): JSX.Element {
        const [{ node }, { level }] = [this.props, this.state];
        const [path, file] = [{ node_id: node }, configuration(node)];
        const readLog = async (signal: AbortSignal) => changed(await get("GET /cluster/{node_id}/logs", { path, query: { level, limit: LINES }, signal }));
        const levels = (
            <select aria-label="Level" value={level} onChange={(event) => this.setState({ level: value(event) })}>
                <option value="">all levels</option>
                {Object.keys(LEVELS).map((name) => <option key={name} value={name}>{name}</option>)}
            </select>
        );
        return (
            <div>
                <PageHeader title={node} parent={{ title: "Managers", href: link(["managers"]) }} />
                <Daemons node={node} />
                <Live id={node} kinds={[]} load={(signal) => file.read(signal).then(stored)} render={(saved: StoredFile) => editor(file, saved)} />
                <Panel title={`Node log (last ${LINES} lines)`} action={levels}>
                    <Live id={level} kinds={[]} every={REFRESH} load={readLog} render={log} />
                </Panel>
            </div>
        );
    }
}

function editor(file: EditableFile, saved: StoredFile): JSX.Element {
    const isOwn = saved.text?.startsWith(OWN_SETTINGS) ?? false;
    return <FileEditor key={file.name} file={isOwn ? { ...file, path: "settings.xml", isWritable: false } : file} saved={saved} />;
}

function log(lines: LogLine[]): JSX.Element {
    const row = ({ timestamp, level = "", tag, description }: LogLine) => (
        <tr>
            <td><Time at={timestamp} /></td>
            <td><Badge state={level} tone={LEVELS[level] ?? "idle"} /></td>
            <td>{tag}</td>
            <td class="wrap">{description}</td>
        </tr>
    );
    return <Listing<LogLine> label="log lines" head={["Time", "Level", "Source", "Message"]} items={lines} text={(line) => `${line.tag} ${line.description}`} row={row} empty="No matching log lines." />;
}
