/** Requests that turn one ordered list of links into another, such as the roles of a user. The API only appends and removes. */

export interface LinkStep {
    isRemoval: boolean;
    ids: number[];
}

export function linkSteps(before: number[], after: number[]): LinkStep[] {
    // The beginning of the new list can stay, as far as the old list has it in this order.
    let kept = 0;
    for (const id of before) if (id === after[kept]) kept += 1;
    const staying = after.slice(0, kept);
    const add = { isRemoval: false, ids: after.slice(kept) };
    const remove = { isRemoval: true, ids: before.filter((id) => !staying.includes(id)) };
    // An addition is refused more often, so it comes first if it can. Then its refusal changes nothing.
    const isMoving = add.ids.some((id) => before.includes(id));
    return (isMoving ? [remove, add] : [add, remove]).filter((step) => step.ids.length > 0);
}

/** Returns a list in which one item has changed places with the one before it. */
export function movedUp(ids: number[], index: number): number[] {
    return [...ids.slice(0, index - 1), ids[index], ids[index - 1], ...ids.slice(index + 1)];
}
