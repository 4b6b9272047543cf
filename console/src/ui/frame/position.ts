/** Returns to the former scroll position after Back. Browsers cannot do it, because the data of a page arrives later. */

/** Time for which a page may grow until it has its former length. */
const PATIENCE = 5_000;

const positions = new Map<number, number>();
let current = 0;
let stop: () => void = () => undefined;

/** Returns the id of the current entry in the history of the tab. */
function entry(): number {
    if (!history.state?.entry) history.replaceState({ ...history.state, entry: Math.random() }, "");
    return history.state.entry;
}

export function followPosition(): void {
    history.scrollRestoration = "manual";
    current = entry();
    for (const name of ["wheel", "touchstart", "keydown", "pointerdown"]) window.addEventListener(name, () => stop(), { passive: true });
}

/** Stores the position of the page that the user has left. Returns that of the new one, if the user was there before. */
export function leave(): number | undefined {
    stop();
    positions.set(current, window.scrollY);
    current = entry();
    return positions.get(current);
}

/** Scrolls to a position, again whenever the page grows, until the user scrolls. */
export function scrollTo(position: number): void {
    window.scrollTo(0, position);
    if (position === 0) return;
    const observer = new ResizeObserver(() => window.scrollTo(0, position));
    observer.observe(document.body);
    const timer = setTimeout(() => stop(), PATIENCE);
    stop = () => {
        clearTimeout(timer);
        observer.disconnect();
    };
}
