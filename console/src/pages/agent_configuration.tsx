/** The configuration that one agent gets from all its groups, with the source of each part. */

import { h } from "preact";
import { get } from "../api/client";
import type { Responses } from "../api/schema";
import { link } from "../lib/route";
import { bytes } from "../lib/time";
import { CodeArea } from "../ui/editor/code_area";
import { PageHeader } from "../ui/kit/page_header";
import { Live } from "../ui/live";
import { Badge, Panel } from "../ui/parts";
import { Listing } from "../ui/settings/listing";

type Merged = Responses["GET /v1/agents/{agent_id}/group-files"];
type File = Merged["files"][number];

export function AgentConfigurationPage({ id }: { id: string }): JSX.Element {
    const load = (signal: AbortSignal) => get("GET /v1/agents/{agent_id}/group-files", { path: { agent_id: id }, signal });
    const about = "The agent reads these files in order, after its own ossec.conf. If settings conflict, the last file wins.";
    return (
        <div>
            <PageHeader title="Merged configuration" parent={{ title: `Agent ${id}`, href: link(["agents", id]) }} about={about} />
            <Live id={id} kinds={["group", "agent", "command"]} load={load} render={parts} />
        </div>
    );
}

function source(group: string, version: number | null | undefined, path?: string): JSX.Element {
    return <span><a href={link(["groups", group], { file: path })}>{group}</a>{version ? <span class="quiet"> version {version}</span> : null}</span>;
}

function parts({ checksum, reported_checksum: reported, groups, agent_conf: texts, files }: Merged): JSX.Element {
    if (groups.length === 0) return <p class="quiet">The agent has no group yet. It joins the default group when it connects.</p>;
    const hidden = groups.filter(({ readable }) => !readable).map(({ group }) => group);
    const part = ({ group, version, text }: Merged["agent_conf"][number], index: number) => (
        <Panel key={group} title={`${index + 1}. agent.conf`} action={<span>{groups.some((one) => one.group === group && one.staged) ? <Badge state="staged" /> : null} {source(group, version)}</span>}>
            {typeof text === "string"
                ? <div class="merged-part"><CodeArea label={`agent.conf of group ${group}`} text={text.replace(/\r\n?/g, "\n")} isXml marked={new Set()} edit={undefined} /></div>
                : <p class="quiet">The merged configuration is too large to show in full. Open the group to view this file.</p>}
        </Panel>
    );
    const row = ({ path, group, version, bytes: size, overrides }: File) => (
        <tr key={path}>
            <td class="wrap">{path}</td>
            <td>{source(group, version, path)}</td>
            <td class="wrap">{overrides.join(", ") || "–"}</td>
            <td>{bytes(size)}</td>
        </tr>
    );
    return (
        <div>
            <div>
                {checksum && checksum === reported ? <p class="fine">The agent reports that it has these files.</p> : <p class="why">The agent has not reported these files yet.</p>}
                {hidden.length > 0 ? <p class="why">You do not have permission to view the files from {hidden.join(", ")}.</p> : null}
            </div>
            <div>{texts.map(part)}</div>
            <Panel title="Other files">
                <Listing<File> label="files" head={["File", "From group", "Overrides", "Size"]} items={files} text={(file) => `${file.path} ${file.group}`} row={row} empty="The groups have no other files." />
            </Panel>
        </div>
    );
}
