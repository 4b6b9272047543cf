/** Operations of the API by method and path, such as `GET /v1/cluster`. The operation determines the types of the query and the response. */

import type { Queries, Responses } from "./schema";

export type Operation = keyof Responses;

/** Operations with the method `GET`, and all others. */
export type Read = Extract<Operation, `GET ${string}`>;
export type Write = Exclude<Operation, Read>;

/** Names of the parameters in the path of an operation. */
type PathParameter<O> = O extends `${string}{${infer Name}}${infer Rest}` ? Name | PathParameter<Rest> : never;

type PathValues = Record<string, string | number>;

/** Any query parameters. A list is sent with commas, and an empty value is left out. */
export type Query = Record<string, string | number | boolean | string[] | undefined>;

/** Query parameters of an operation. Only the operations below `/v1` declare theirs. */
type QueryOf<O> = O extends keyof Queries ? Queries[O] : O extends `${string} /v1/${string}` ? never : Query;

/** Last argument of a request: its options, with its query and a value for each parameter in the path. */
export type Arguments<O, Options> = [PathParameter<O>] extends [never]
    ? [options?: Omit<Options, "query"> & { query?: QueryOf<O>; path?: never }]
    : [options: Omit<Options, "query"> & { query?: QueryOf<O>; path: Record<PathParameter<O>, string | number> }];

/** Returns the method of an operation, and its path with these values. */
export function methodAndPath(operation: Operation, values: PathValues = {}): { method: string; path: string } {
    const [method, template] = operation.split(" ");
    return { method, path: template.replace(/\{(\w+)\}/g, (_, name: string) => encodeURIComponent(values[name])) };
}
