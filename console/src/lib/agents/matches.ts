/** Finds the text of a search as nodes do: literally, and without the case of ASCII letters. */

function lower(text: string): string {
    return text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

/** Splits a text at its matches. The parts with odd indexes are the matches. */
export function splitAtMatches(text: string, search: string): string[] {
    if (!search) return [text];
    const parts: string[] = [];
    let position = 0;
    for (const between of lower(text).split(lower(search))) {
        const end = position + between.length;
        parts.push(text.slice(position, end), text.slice(end, end + search.length));
        position = end + search.length;
    }
    return parts.slice(0, -1);
}

/** Moves the texts with a match to the front, because a cell may be too narrow for all of them. */
export function matchesFirst(texts: string[], search: string): string[] {
    const hasMatch = (text: string) => lower(text).includes(lower(search));
    return [...texts.filter(hasMatch), ...texts.filter((text) => !hasMatch(text))];
}
