import { h } from "preact";

/**
 * An icon beside a text, from `import gear from "bootstrap-icons/gear.svg"`. Screen readers skip it.
 *
 * The Content-Security-Policy forbids markup from strings. Therefore the paths of the file become elements.
 */
export function Icon(props: { svg: string }): JSX.Element {
    const paths = props.svg.match(/<path [^>]*>/g) ?? [];
    return (
        <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
            {paths.map((path) => h("path", { d: / d="([^"]*)"/.exec(path)?.[1], "fill-rule": path.includes("evenodd") ? "evenodd" : "nonzero" }))}
        </svg>
    );
}
