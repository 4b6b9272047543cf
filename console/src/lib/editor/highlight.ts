/** Colours of XML. Only the lines on the screen are parsed, so the size of a file does not matter. */

import Prism from "prismjs/components/prism-core";
import "prismjs/components/prism-markup";

export interface Span {
    text: string;
    /** Prism's type of the token, such as `tag` or `comment`. Empty for plain text. */
    kind: string;
}

/** Most characters that are parsed at once. Some patterns of Prism need quadratic time. */
const PARSE_LIMIT = 20_000;

/** Longest tag that keeps its colours when it is partly off the screen, in characters. */
const TAG_LIMIT = 2_000;

type Stream = ReturnType<typeof Prism.tokenize>;

function flatten(stream: Stream | Stream[number], kind: string): Span[] {
    if (typeof stream === "string") return [{ text: stream, kind }];
    if (Array.isArray(stream)) return stream.flatMap((token) => flatten(token, kind));
    return flatten(stream.content, stream.type);
}

/** Returns the index at which each line begins. */
export function lineStarts(text: string): number[] {
    const starts = [0];
    for (let end = text.indexOf("\n"); end >= 0; end = text.indexOf("\n", end + 1)) starts.push(end + 1);
    return starts;
}

function isInComment(text: string): boolean {
    const start = text.lastIndexOf("<!--");
    return start >= 0 && !text.includes("-->", start);
}

/** Returns the beginning of the comment or tag in which a text ends. */
function openPart(text: string): string {
    if (isInComment(text)) return "<!--";
    return /<[^<>]*$/.exec(text.slice(-TAG_LIMIT))?.[0] ?? "";
}

/** Returns the spans of the characters from `start` until `end`. Together they have exactly this text. */
export function highlight(text: string, start: number, end: number): Span[] {
    const shown = text.slice(start, end);
    if (shown.length > PARSE_LIMIT) return [{ text: shown, kind: "" }];
    const before = openPart(text.slice(0, start));
    const after = isInComment(before + shown) ? "-->" : /^[^<>]*>/.exec(text.slice(end, end + TAG_LIMIT))?.[0] ?? "";
    let position = -before.length;
    return flatten(Prism.tokenize(before + shown + after, Prism.languages.xml), "").flatMap((span) => {
        const from = Math.max(0, position);
        position += span.text.length;
        const part = shown.slice(from, Math.max(0, position));
        return part ? [{ text: part, kind: span.kind }] : [];
    });
}
