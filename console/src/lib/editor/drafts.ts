/** Texts that a user has changed and not saved. */

export interface Draft {
    /** The file when the user began. It shows whether another user has changed the file since. */
    base: string;
    text: string;
}

type Store = Pick<Storage, "getItem" | "setItem" | "removeItem">;

/** Drafts by a key that names the user and the file. */
export class Drafts {
    /** Drafts for which the store has no space. They survive navigation, but no reload. */
    private readonly unstored = new Map<string, Draft>();

    constructor(private readonly store: Store) {}

    get(key: string): Draft | null {
        try {
            const draft = this.unstored.get(key) ?? (JSON.parse(this.store.getItem(key) ?? "null") as Draft | null);
            return typeof draft?.base === "string" && typeof draft.text === "string" ? draft : null;
        } catch {
            return null;
        }
    }

    has(key: string): boolean {
        return this.unstored.has(key) || this.store.getItem(key) !== null;
    }

    /** Stores a draft, or removes it. */
    set(key: string, draft: Draft | null): void {
        this.unstored.delete(key);
        this.store.removeItem(key);
        if (!draft) return;
        try {
            this.store.setItem(key, JSON.stringify(draft));
        } catch {
            this.unstored.set(key, draft);
        }
    }

    /** Whether a reload would lose a draft. */
    get isAtRisk(): boolean {
        return this.unstored.size > 0;
    }
}

/** Returns what the user typed while the draft `sent` was saved. The file now has the text `saved`. */
export function laterDraft(draft: Draft | null, sent: Draft | null, saved: string): Draft | null {
    return draft && draft.text !== sent?.text ? remainingDraft({ base: saved, text: draft.text }, saved) : null;
}

/** Returns the draft that remains when the file has this text. It is `null` if the draft would change nothing. */
export function remainingDraft(draft: Draft | null, saved: string): Draft | null {
    return draft && draft.text !== saved ? draft : null;
}
