/** Checks how a page looks: the contrast of its text, whether it fits the window, and its accessibility. */

import { accessibilityFaults } from "./accessibility";
import type { Page } from "./page";

export const SIZES = [["wide", 1280, 800], ["phone", 390, 800]] as const;
export const SCHEMES = ["light", "dark"] as const;

/** Runs in the page. Returns each visible text with less contrast than WCAG 2.1, success criterion 1.4.3, requires. */
function weakTexts(): string[] {
    type Colour = [number, number, number, number];
    const canvas = document.createElement("canvas").getContext("2d", { willReadFrequently: true }) as CanvasRenderingContext2D;
    const parsed = new Map<string, Colour>();
    // A canvas reads all notations of CSS.
    const parse = (text: string): Colour => {
        if (!parsed.has(text)) {
            canvas.clearRect(0, 0, 1, 1);
            canvas.fillStyle = text;
            canvas.fillRect(0, 0, 1, 1);
            const [red, green, blue, alpha] = canvas.getImageData(0, 0, 1, 1).data;
            parsed.set(text, [red, green, blue, alpha / 255]);
        }
        return parsed.get(text) as Colour;
    };
    const over = (top: Colour, below: Colour, opacity: number) =>
        below.map((value, index) => (index === 3 ? 1 : value + (top[index] - value) * top[3] * opacity)) as Colour;
    const luminance = (colour: Colour) => {
        const [red, green, blue] = colour.map((value) => (value <= 10 ? value / 255 / 12.92 : ((value / 255 + 0.055) / 1.055) ** 2.4));
        return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
    };
    const behind = (element: Element | null): { colour: Colour; opacity: number } => {
        if (!element) return { colour: [255, 255, 255, 1], opacity: 1 };
        const [outer, style] = [behind(element.parentElement), getComputedStyle(element)];
        const opacity = outer.opacity * Number(style.opacity);
        return { colour: over(parse(style.backgroundColor), outer.colour, opacity), opacity };
    };
    const found = new Set<string>();
    const check = (element: Element, text: string, pseudo?: string) => {
        const style = getComputedStyle(element, pseudo);
        const [box, ink] = [element.getBoundingClientRect(), parse(style.color)];
        // The criterion exempts disabled controls. An editor has transparent text above its coloured copy.
        if (box.width <= 1 || style.visibility === "hidden" || ink[3] === 0 || element.closest(":disabled")) return;
        const { colour, opacity } = behind(element);
        const [dark, light] = [luminance(colour), luminance(over(ink, colour, opacity))].sort((a, b) => a - b);
        const ratio = (light + 0.05) / (dark + 0.05);
        const isLarge = Number.parseFloat(style.fontSize) >= (Number(style.fontWeight) >= 700 ? 18.66 : 24);
        if (ratio < (isLarge ? 3 : 4.5)) found.add(`contrast ${ratio.toFixed(2)}: "${text.slice(0, 40)}" in ${element.tagName}.${element.className}`);
    };
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    while (texts.nextNode()) {
        const { textContent, parentElement } = texts.currentNode;
        if (parentElement && textContent?.trim()) check(parentElement, textContent.trim());
    }
    for (const field of document.querySelectorAll<HTMLInputElement>("input:not([type=checkbox], [type=radio]), select, textarea")) {
        if (field.value) check(field, field.value);
        else if (field.placeholder) check(field, field.placeholder, "::placeholder");
    }
    return [...found];
}

/** Runs in the page. Returns each element that passes the edge of the window, unless it is in a box that scrolls or cuts it. */
function overflows(width: number): string[] {
    const isBoxed = ({ parentElement: parent }: Element): boolean =>
        parent !== null && !parent.matches("body, dialog, .sidebar") && (getComputedStyle(parent).overflowX !== "visible" || isBoxed(parent));
    const outside = [...document.body.querySelectorAll("*")].filter((element) => element.getBoundingClientRect().right > width + 1 && !isBoxed(element));
    const found = outside.map((element) => `beyond the edge: ${element.tagName}.${element.getAttribute("class") ?? ""}`);
    if (document.documentElement.scrollWidth > width) found.push(`the page is ${document.documentElement.scrollWidth} px wide`);
    return [...new Set(found)];
}

/** Waits until the page has its data. */
export async function loaded(page: Page): Promise<void> {
    await page.evaluate("new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)))");
    await page.until("the data", `!document.body.innerText.includes("Loading…") && !document.querySelector(".waiting")`);
}

/** Calls `look` for the current page in each size and each scheme of colours. */
export async function inAllLooks(page: Page, look: (name: string, width: number) => Promise<void>): Promise<void> {
    for (const [size, width, height] of SIZES) {
        for (const scheme of SCHEMES) {
            await page.size(width, height, scheme);
            await loaded(page);
            // Chart.js resizes a canvas one frame after its box.
            await page.until("the charts at the new width", `[...document.querySelectorAll(".chart canvas")].every((it) => it.offsetWidth <= it.parentElement.offsetWidth)`);
            await page.evaluate("document.getAnimations().filter((a) => a instanceof CSSTransition).forEach((a) => a.finish())");
            await look(`${size}-${scheme}`, width);
        }
    }
    await page.size(1280, 800);
}

/** Returns the faults of the current page. The variable SCREENSHOTS names a folder for a picture of each look. */
export async function faultsOfLook(page: Page, name: string): Promise<string[]> {
    const faults: string[] = [];
    await inAllLooks(page, async (look, width) => {
        if (process.env.SCREENSHOTS) await page.screenshot(`${process.env.SCREENSHOTS}/${name.replace(/\W+/g, "-")}-${look}.png`);
        const found = await page.evaluate<string[]>(`[...(${weakTexts})(), ...(${overflows})(${width})]`);
        if (look === "wide-light") found.push(...(await accessibilityFaults(page)));
        faults.push(...found.slice(0, 5).map((fault) => `${name}, ${look}: ${fault}`));
    });
    return faults;
}

export async function checkLook(page: Page, name: string): Promise<void> {
    const faults = await faultsOfLook(page, name);
    if (faults.length > 0) throw new Error(faults.join("\n"));
}
