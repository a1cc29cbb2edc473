/** Limits of the YAML reader, each with the reason for its value. */

/**
 * Maximum length of one document. It allows hundreds of services. The parser needs several hundred
 * bytes for each character of the densest YAML, and holds one document at a time.
 */
export const YAML_DOCUMENT_LENGTH_MAX = 256 * 1024;
/** Maximum nesting of lists and maps. No file needs more than five levels, and the parser recurses. */
export const YAML_DEPTH_MAX = 32;
/**
 * Maximum length of the text that the aliases of one file stand for. It lets each of an agent's 1,000
 * services share 1 KiB of checks and tags.
 */
export const YAML_ALIASED_LENGTH_MAX = 1024 * 1024;
