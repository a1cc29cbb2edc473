/** The runtimes besides Node.js on which the SDK runs. */
export const IS_BUN = 'bun' in process.versions;
export const IS_DENO = 'deno' in process.versions;
