/** References to the manual. Each node serves a page below `/manual/`, at its path in the repository. */

const PAGE = /\b((?:docs|deploy)\/[\w/-]+\.md(?:#[\w-]+)?)/;

/** Splits a text at the pages that it names. The pages are at the odd positions. */
export function splitAtPages(text: string): string[] {
    return text.split(PAGE);
}
