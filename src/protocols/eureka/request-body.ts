/**
 * A request body from a Eureka client, parsed from JSON or XML. Any field may be missing, null, a
 * string or a number.
 */
import { SaxesParser } from 'saxes';
import { invalidArgument } from '../../model/errors.js';
import { HTTP_BODY_DEPTH_MAX } from '../../model/limits.js';

export type EurekaBody = Readonly<Record<string, unknown>>;

export function readString(body: EurekaBody, name: string): string {
  const value = body[name];
  if (value === undefined || value === null) return '';
  if (typeof value === 'object') throw invalidArgument(`"${name}" must be a string`);
  return String(value);
}

/** Returns a numeric field, or 0 if it is missing or not a number. */
export function readNumber(body: EurekaBody, name: string): number {
  const value = Number(readString(body, name));
  return Number.isFinite(value) ? value : 0;
}

/** Parses a registration body and returns its `instance` object. */
export function parseInstanceBody(text: string): EurekaBody {
  const body = text.trimStart().startsWith('<') ? parseXml(text) : parseJson(text);
  const { instance } = body;
  if (typeof instance === 'object' && instance !== null) return instance as EurekaBody;
  throw invalidArgument('the request body must contain an "instance" object');
}

function parseJson(text: string): EurekaBody {
  try {
    const body: unknown = JSON.parse(text);
    if (typeof body === 'object' && body !== null) return body as EurekaBody;
  } catch {
    // Ignore the JSON parse error, because its message quotes part of the input. A generic error is
    // thrown instead.
  }
  throw invalidArgument('the request body must be a JSON object or XML');
}

interface XmlElement {
  readonly name: string;
  text: string;
  readonly fields: Record<string, unknown>;
}

/**
 * Parses XML into the shape of Eureka's JSON: attributes become "@name" fields, and the text next
 * to them becomes "$".
 */
function parseXml(text: string): EurekaBody {
  const parser = new SaxesParser();
  const openElements: XmlElement[] = [{ name: '', text: '', fields: {} }];
  parser.on('opentag', ({ name, attributes }) => {
    if (openElements.length > HTTP_BODY_DEPTH_MAX)
      throw invalidArgument('the XML is nested too deeply');
    const attributeFields = Object.entries(attributes).map(([key, value]) => [`@${key}`, value]);
    openElements.push({ name, text: '', fields: Object.fromEntries(attributeFields) });
  });
  parser.on('text', (chunk) => {
    openElements.at(-1)!.text += chunk;
  });
  parser.on('closetag', () => {
    const { name, text: rawText, fields } = openElements.pop()!;
    const trimmedText = rawText.trim();
    const isText = Object.keys(fields).length === 0;
    openElements.at(-1)!.fields[name] = isText
      ? trimmedText
      : { ...fields, ...(trimmedText !== '' && { $: trimmedText }) };
  });
  parser.on('error', () => {
    throw invalidArgument('the request body is not well-formed XML');
  });
  parser.write(text).close();
  return openElements[0]!.fields;
}
