/**
 * A request body from a Eureka client, parsed from JSON or XML. Any field may be missing, null, a
 * string or a number.
 */
import { SaxesParser } from 'saxes';
import { invalidArgument } from '../../common/model/errors.js';
import { HTTP_BODY_DEPTH_MAX } from '../../common/model/limits.js';

export type EurekaBody = Readonly<Record<string, unknown>>;

/** Returns a string field, or '' if it is missing. `label` names the field in errors. */
export function readString(body: EurekaBody, name: string, label = name): string {
  const value = body[name];
  if (value === undefined || value === null) return '';
  if (typeof value === 'object') throw invalidArgument(`"${label}" must be a string`);
  return String(value);
}

/** Returns a numeric field, which may be sent as a string, or undefined if it is missing. */
export function readNumber(body: EurekaBody, name: string, label = name): number | undefined {
  const value = body[name] ?? '';
  if (value === '') return undefined;
  const isNumeric =
    typeof value === 'number' || (typeof value === 'string' && /^-?\d+(\.\d+)?$/.test(value));
  if (isNumeric && Number.isFinite(Number(value))) return Number(value);
  throw invalidArgument(`"${label}" must be a number`);
}

/** Returns an integer field from 0 to `max`, or undefined if it is missing. */
export function readInteger(
  body: EurekaBody,
  name: string,
  max: number,
  label = name,
): number | undefined {
  const value = readNumber(body, name, label);
  if (value === undefined || (Number.isInteger(value) && value >= 0 && value <= max)) return value;
  throw invalidArgument(`"${label}" must be an integer from 0 to ${max}, not ${value}`);
}

/** Returns a boolean field, which may be sent as a string, or undefined if it is missing. */
export function readBoolean(body: EurekaBody, name: string, label = name): boolean | undefined {
  const value = body[name] ?? '';
  if (value === '') return undefined;
  const text = typeof value === 'object' ? '' : String(value).toLowerCase();
  if (text === 'true' || text === 'false') return text === 'true';
  throw invalidArgument(`"${label}" must be true or false`);
}

/** Returns an object field. It is empty if the field is missing or is an empty XML element. */
export function readObject(body: EurekaBody, name: string, label = name): EurekaBody {
  const value = body[name] ?? '';
  if (value === '') return {};
  if (typeof value === 'object' && !Array.isArray(value)) return value as EurekaBody;
  throw invalidArgument(`"${label}" must be an object`);
}

/**
 * Returns a map of strings without its null values, and without "@class", in which Java clients
 * name the type of the map.
 */
export function readStringMap(
  body: EurekaBody,
  name: string,
  label = name,
): Record<string, string> {
  const map = readObject(body, name, label);
  const keys = Object.keys(map).filter((key) => key !== '@class' && map[key] !== null);
  const attribute = keys.find((key) => key.startsWith('@'));
  if (attribute !== undefined)
    throw invalidArgument(`"${label}.${attribute}": a key must not start with "@"`);
  return Object.fromEntries(keys.map((key) => [key, readString(map, key, `${label}.${key}`)]));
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
  const appendText = (chunk: string) => {
    openElements.at(-1)!.text += chunk;
  };
  parser.on('text', appendText);
  parser.on('cdata', appendText);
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
