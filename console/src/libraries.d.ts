/** Modules of libraries that have no types. */

/** The text of an SVG file. */
declare module "bootstrap-icons/*" {
    const svg: string;
    export default svg;
}

/** Prism without languages and plugins. */
declare module "prismjs/components/prism-core" {
    import * as Prism from "prismjs";
    export default Prism;
}
