/**
 * Encodes service settings as the JSON stored in the service's node. Decoding is tolerant of
 * unknown and mistyped properties and never throws: data that is not a JSON object yields
 * `undefined`. Empty settings are encoded as zero bytes.
 */

import { NAME_BYTES_MAX, SETTINGS_FIELDS_MAX, TEXT_BYTES_MAX } from '../model/limits.js';
import { NO_SETTINGS, type ServiceSettings, withFields } from '../model/settings.js';
import {
  SPLIT_FIELD_NAMES,
  SPLIT_ROUND_FIELD,
  validatePolicyName,
  validateSettingsField,
} from './balancing-fields.js';
import { SETTINGS_BYTES_MAX } from './limits.js';
import { asString, parseObject, parseRecord } from './untrusted-json.js';
import { formatTooLarge } from './validation-error.js';
import {
  decodeRollout,
  REQUIRE_ROLLOUT_FIELD,
  ROLLOUT_FIELD,
  SHORTAGE_FIELD,
} from './version-fields.js';

const PERCENT_MAX = 100;
const UTF8_ENCODER = new TextEncoder();

export function encodeSettings(settings: ServiceSettings): Uint8Array {
  const { policy, minimumHealthy, fields } = settings;
  if (policy === '' && minimumHealthy === 0 && Object.keys(fields).length === 0) {
    return new Uint8Array(0);
  }
  return UTF8_ENCODER.encode(JSON.stringify({ policy, minimumHealthy, fields }));
}

export function decodeSettings(data: Uint8Array): ServiceSettings | undefined {
  if (data.length === 0) return NO_SETTINGS;
  if (data.length > SETTINGS_BYTES_MAX) return undefined;
  const json = parseObject(data);
  if (json === undefined) return undefined;
  const { policy, minimumHealthy } = json;
  return {
    policy: asString(policy) ?? '',
    minimumHealthy: isPercent(minimumHealthy) ? minimumHealthy : 0,
    fields: parseFields(json.fields),
  };
}

/**
 * Returns an error message if the settings are invalid. Messages about size limits start with "too
 * large".
 */
export function validateSettings(settings: ServiceSettings): string | undefined {
  const { policy, minimumHealthy, fields } = settings;
  if (byteLength(policy) > NAME_BYTES_MAX) return `policy is longer than ${NAME_BYTES_MAX} bytes`;
  if (!isPercent(minimumHealthy)) return 'minimum healthy must be an integer from 0 to 100';
  const policyError = validatePolicyName(policy);
  if (policyError !== undefined) return policyError;
  if (policy === 'ring-hash' && (fields.subset ?? '0') !== '0')
    return `policy ${policy} needs all instances, but field subset excludes some: set only one of the two`;
  const missingFields = SPLIT_FIELD_NAMES.filter((name) => fields[name] === undefined);
  if (missingFields.length > 0 && missingFields.length < SPLIT_FIELD_NAMES.length)
    return `a traffic split requires the fields ${SPLIT_FIELD_NAMES.join(', ')}; missing: ${missingFields.join(', ')}`;
  const keys = Object.keys(fields);
  if (keys.length > SETTINGS_FIELDS_MAX)
    return formatTooLarge(`more than ${SETTINGS_FIELDS_MAX} fields`);
  for (const key of keys) {
    if (key === '' || key === '__proto__') return `"${key}" is not a valid field name`;
    if (byteLength(key) > TEXT_BYTES_MAX) return `a field name exceeds ${TEXT_BYTES_MAX} bytes`;
    const fieldError = validateSettingsField(key, fields[key]!);
    if (fieldError !== undefined) return fieldError;
  }
  const isTooLarge = encodeSettings(settings).length > SETTINGS_BYTES_MAX;
  return isTooLarge
    ? formatTooLarge(`settings exceed ${SETTINGS_BYTES_MAX} bytes as JSON`)
    : (validateRolloutReserve(settings) ?? validateShortageReserve(settings));
}

/** Returns whether `decodeSettings` reads all of these settings back. */
export function isWithinLimits(settings: ServiceSettings): boolean {
  return (
    Object.keys(settings.fields).length <= SETTINGS_FIELDS_MAX &&
    encodeSettings(settings).length <= SETTINGS_BYTES_MAX
  );
}

/** The leader must find space to record a shortage wherever a version can be idle. */
function validateShortageReserve(settings: ServiceSettings): string | undefined {
  const policyFields = [...SPLIT_FIELD_NAMES, REQUIRE_ROLLOUT_FIELD];
  if (!policyFields.some((name) => name in settings.fields)) return undefined;
  const largest = withFields(settings, { [SHORTAGE_FIELD]: String(Number.MAX_SAFE_INTEGER) });
  if (isWithinLimits(largest)) return undefined;
  return formatTooLarge(
    `settings leave no space for the field ${SHORTAGE_FIELD}, which the cluster writes: remove a custom field`,
  );
}

/** The leader adds a baseline and reasons to a rollout, and must find space. */
function validateRolloutReserve(settings: ServiceSettings): string | undefined {
  const rollout = decodeRollout(settings.fields[ROLLOUT_FIELD]);
  if (rollout?.state !== 'running' && rollout?.state !== 'paused') return undefined;
  const clientPart = withFields(settings, {
    [ROLLOUT_FIELD]: JSON.stringify([rollout.split.oldValues, rollout.steps]),
    [SPLIT_ROUND_FIELD]: undefined,
    [SHORTAGE_FIELD]: undefined,
  });
  const [bytesMax, fieldsMax] = [SETTINGS_BYTES_MAX / 2, SETTINGS_FIELDS_MAX - 2];
  const fits =
    encodeSettings(clientPart).length <= bytesMax &&
    Object.keys(clientPart.fields).length <= fieldsMax;
  if (fits) return undefined;
  return formatTooLarge(
    `settings exceed ${bytesMax} bytes or ${fieldsMax} fields, the limit during a rollout: remove custom fields`,
  );
}

function isPercent(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) >= 0 && (value as number) <= PERCENT_MAX;
}

function byteLength(text: string): number {
  return UTF8_ENCODER.encode(text).length;
}

/** Parses the string-valued settings fields, keeping at most SETTINGS_FIELDS_MAX. */
function parseFields(value: unknown): Readonly<Record<string, string>> {
  const fields = Object.entries(parseRecord(value, asString));
  return Object.fromEntries(fields.slice(0, SETTINGS_FIELDS_MAX));
}
