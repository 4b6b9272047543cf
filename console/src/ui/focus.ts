/** Moves the focus to the field that a page marks with `autofocus`, so that the user can type at once. */

/**
 * Returns whether there is such a field. On phones, there is none: a keyboard would cover the page. A user who is in another
 * field stays there.
 */
export function focusField(): boolean {
    const current = document.activeElement;
    const isFree = !current || current === document.body || current.id === "main" || Boolean(current.closest("nav"));
    const field = document.querySelector<HTMLElement>("#main [autofocus]");
    if (!field || !isFree || window.matchMedia("(pointer: coarse)").matches) return false;
    field.focus();
    return true;
}

/** Returns a lost focus to the control that opened a dialog. If that control is hidden or gone, its menu or the page gets the focus. */
export function restoreFocus(opener: Element | null): void {
    for (const target of [opener, opener?.closest("details")?.querySelector("summary"), document.getElementById("main")]) {
        if (document.activeElement === document.body && target instanceof HTMLElement) target.focus({ preventScroll: true });
    }
}
