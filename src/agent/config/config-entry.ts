/** The entries of service files, and the validation that both file formats share. */
import * as v from 'valibot';
import { mayLackPort, validateSpec } from '../../common/catalog/registration-spec.js';
import { validateTokenCharacters } from '../../common/codec/api-token.js';
import { validateExtensionSpec } from '../../common/codec/instance-extension.js';
import { findSimilarNames, formatDidYouMean } from '../../common/lib/did-you-mean.js';
import { invalidArgument, isRollcallError, messageWithoutCode } from '../../common/model/errors.js';
import { validateName } from '../../common/model/path.js';
import type { FixedPort } from '../context.js';
import type { ServiceDefinition } from '../registry/service-definition.js';

export type ConfigEntry = ServiceEntry | { readonly fixedPort: FixedPort };

export interface ServiceEntry {
  /** The service ID in Consul's agent API, which is unique on a host. */
  readonly id: string;
  readonly service: Omit<ServiceDefinition, 'file'>;
}

/** Runs `parse`, and prefixes the message of its validation error with the position in the file. */
export function withPosition<Result>(position: string, parse: () => Result): Result {
  try {
    return parse();
  } catch (error) {
    if (!isRollcallError(error, 'INVALID_ARGUMENT')) throw error;
    throw invalidArgument(`${position}: ${messageWithoutCode(error)}`);
  }
}

/** Throws INVALID_ARGUMENT with the name of the first invalid field. */
export function parseValue<Value>(schema: v.GenericSchema<unknown, Value>, input: unknown): Value {
  const result = v.safeParse(schema, input, { abortEarly: true });
  if (result.success) return result.output;
  const [issue] = result.issues;
  const message = [v.getDotPath(issue), issue.message].filter(Boolean).join(' ');
  throw invalidArgument(isQuotedLiteral(issue) ? `${message}, without quotes` : message);
}

/** Consul refuses a number or a boolean in quotes. In YAML, such text has been converted. */
function isQuotedLiteral({ type, input }: v.GenericIssue): boolean {
  if (typeof input !== 'string') return false;
  return type === 'number'
    ? /^\d+$/.test(input)
    : type === 'boolean' && /^(true|false)$/i.test(input);
}

/** A step of a valibot pipe that rejects an object with a key that is not in `names`. */
export function onlyKeys<Input extends object>(names: readonly string[]) {
  const findUnknown = (input: Input) => Object.keys(input).find((key) => !names.includes(key));
  return v.check<Input, v.ErrorMessage<v.CheckIssue<Input>>>(
    (input) => findUnknown(input) === undefined,
    ({ input }) => {
      const key = findUnknown(input)!;
      const hint = formatDidYouMean(findSimilarNames(key, names)) || ': remove it';
      return `has the unknown key "${key}"${hint}`;
    },
  );
}

/** Throws INVALID_ARGUMENT if the cluster would reject the registration as malformed. */
export function requireValidService({ service }: ServiceEntry): void {
  const { spec, checks, protocolData, token = '' } = service;
  const idError = validateName(spec.id);
  const tokenError = validateTokenCharacters(token);
  const validationError =
    validateSpec(
      { ...spec, address: spec.address || 'localhost', registeredAt: 0 },
      mayLackPort(protocolData),
    ) ??
    (idError && `id: ${idError}`) ??
    (tokenError && `token: ${tokenError}`) ??
    validateExtensionSpec({ checks, host: 'localhost', ...(protocolData && { protocolData }) });
  if (validationError !== undefined) throw invalidArgument(validationError);
}
