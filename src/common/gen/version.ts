/** Generated from package.json by scripts/proto.mjs: do not edit. */
export const VERSION = '0.2.0';
