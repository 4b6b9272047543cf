/** Bytes of a file as the text of an editor, and back. */

/** Largest file that the editor opens, in bytes. Browsers need too long for each key in a larger one. */
export const EDITOR_LIMIT = 2 * 1024 * 1024;

export interface Content {
    bytes: Uint8Array;
    /** The text with `\n` as line end, as a text field has it. `null` if an editor would damage the file, or it is too large. */
    text: string | null;
    /** The line end of most lines. */
    lineEnd: "\n" | "\r\n";
    hasMixedLineEnds: boolean;
}

export function decode(bytes: Uint8Array): Content {
    const raw = bytes.length > EDITOR_LIMIT || bytes.includes(0) ? null : utf8(bytes);
    if (raw === null) return { bytes, text: null, lineEnd: "\n", hasMixedLineEnds: false };
    const ends = raw.match(/\r\n?|\n/g) ?? [];
    const lineEnd = 2 * ends.filter((end) => end === "\r\n").length > ends.length ? "\r\n" : "\n";
    return { bytes, text: raw.replace(/\r\n?/g, "\n"), lineEnd, hasMixedLineEnds: ends.some((end) => end !== lineEnd) };
}

function utf8(bytes: Uint8Array): string | null {
    try {
        // A byte order mark stays in the text, so that it is written again.
        return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    } catch {
        return null;
    }
}

export function encode(text: string, lineEnd: Content["lineEnd"] = "\n"): Uint8Array {
    return new TextEncoder().encode(text.replace(/\n/g, lineEnd));
}

/** Returns whether two versions of a file are the same. `null` is a file that does not exist. */
export function isSame(one: Uint8Array | null, other: Uint8Array | null): boolean {
    if (!one || !other) return one === other;
    return one.length === other.length && one.every((byte, index) => byte === other[index]);
}

export function base64(bytes: Uint8Array): string {
    const STEP = 8192; // a call takes a limited number of arguments
    let binary = "";
    for (let start = 0; start < bytes.length; start += STEP) binary += String.fromCharCode(...bytes.subarray(start, start + STEP));
    return btoa(binary);
}
