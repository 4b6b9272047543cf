/** Moves a file between the editor and the user's disk. */

import { h } from "preact";
import { bytes } from "../../lib/time";
import { download } from "../kit/download";
import { notifyFailure } from "../notices";

/** Largest upload in bytes: the default of `api.max_body`. */
const UPLOAD_LIMIT = 10 * 1024 * 1024;

export function chooseFile(use: (content: Uint8Array) => void): void {
    const input = document.createElement("input");
    input.type = "file";
    input.onchange = () => {
        const file = input.files?.[0];
        if (!file) return;
        if (file.size > UPLOAD_LIMIT) notifyFailure(`${file.name} is ${bytes(file.size)}. The console uploads at most ${bytes(UPLOAD_LIMIT)}.`);
        else file.arrayBuffer().then((buffer) => use(new Uint8Array(buffer)), notifyFailure);
    };
    input.click();
}

interface Props {
    path: string;
    content: () => Uint8Array;
    /** Without it, the file is read-only. */
    upload: ((content: Uint8Array) => void) | undefined;
}

export function Transfer({ path, content, upload }: Props): JSX.Element {
    return (
        <span class="actions">
            <button type="button" onClick={() => download(new Blob([content()]), path.slice(path.lastIndexOf("/") + 1))}>Download</button>
            {upload ? <button type="button" onClick={() => chooseFile(upload)}>Upload</button> : null}
        </span>
    );
}
