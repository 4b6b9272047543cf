/** What a version of a group changes. */

import { h } from "preact";
import { get } from "../../api/client";
import type { VersionDiff } from "../../api/groups/versions";
import { bytes, plural } from "../../lib/time";
import { DiffView } from "../editor/diff_view";
import { Live } from "../live";

/** Files whose diff is shown. An import can change thousands. */
const SHOWN = 20;

/** Compares a version with the one that it replaced. */
export function Changes({ group, version }: { group: string; version: number }): JSX.Element {
    const load = (signal: AbortSignal) => get("GET /v1/groups/{group_id}/versions/{version_id}/diff", { path: { group_id: group, version_id: version }, signal });
    const render = ({ changes, has_base: hasBase }: VersionDiff) => (
        <div>{hasBase ? null : <p class="quiet">There is no earlier version to compare with, so all files are shown.</p>}<FileDiffs changes={changes} /></div>
    );
    return <Live id={String(version)} kinds={[]} load={load} render={render} />;
}

export function FileDiffs({ changes }: Pick<VersionDiff, "changes">): JSX.Element {
    if (changes.length === 0) return <p class="quiet">No differences.</p>;
    const file = ({ path, change, diff, old_bytes: before, new_bytes: after }: VersionDiff["changes"][number]) => (
        <div key={path} class="file-diff">
            <h3>{path} <span class="quiet">{change}</span></h3>
            {typeof diff === "string"
                ? <DiffView unified={diff} />
                : <p class="quiet">The file is binary or too large to diff. Its size goes from {bytes(before ?? 0)} to {bytes(after ?? 0)}.</p>}
        </div>
    );
    const others = changes.slice(SHOWN).map(({ path }) => path);
    return <div>{changes.slice(0, SHOWN).map(file)}{others.length > 0 ? <p class="why">{plural(others.length, "more file")}: {others.join(", ")}</p> : null}</div>;
}
