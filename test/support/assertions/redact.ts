/** Prepares command output for a snapshot by replacing the parts that differ between runs. */
import { tmpdir } from 'node:os';

const VARIABLE_PARTS: readonly (readonly [pattern: RegExp, placeholder: string])[] = [
  [/(127(?:\.\d+){3}|localhost|\[::1?\]):\d{5}\b/g, '$1:<port>'],
  [/\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z| UTC)?/g, '<time>'],
  [/\b\d\d:\d\d:\d\d(?:\.\d+)?\b/g, '<time>'],
  [/\b(?:[0-9a-f]{16})+\b/g, '<id>'],
];

/**
 * Replaces temporary directories, ephemeral ports, timestamps and hexadecimal ids. `values` names
 * further variable parts: `{ pid: 123 }` turns `123` into `<pid>`, and a RegExp needs the `g` flag.
 */
export function redact(
  output: string,
  values: Readonly<Record<string, string | number | RegExp>> = {},
): string {
  let text = output;
  for (const [name, value] of Object.entries(values))
    text = text.replaceAll(value instanceof RegExp ? value : String(value), `<${name}>`);
  text = text.replaceAll(`${tmpdir()}/`, '<tmp>/').replace(/<tmp>\/[\w.-]+/g, '<tmp>');
  for (const [pattern, placeholder] of VARIABLE_PARTS) text = text.replace(pattern, placeholder);
  return text;
}
