/**
 * The rules for numbers, booleans and choices, which all YAML files share with a member's flags and
 * variables. The input is text. A value that already has its type passes too.
 */
import * as v from 'valibot';

type Message = string | ((issue: v.BaseIssue<unknown>) => string);

/** The numbers of YAML 1.2, without infinity and NaN. */
const NUMBER_PATTERN = /^([-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?|0x[\da-f]+|0o[0-7]+)$/i;
/** Many countries write a thousand as 1.000, so such a number is not taken for the integer 1. */
const THOUSANDS_PATTERN = /\.000$/;

/** Returns the number that a text stands for. Returns any other value as it is. */
export function toNumber(value: unknown): unknown {
  const isNumber =
    typeof value === 'string' && NUMBER_PATTERN.test(value) && !THOUSANDS_PATTERN.test(value);
  return isNumber ? Number(value) : value;
}

/** Returns the choice that equals a text in any letter case. Returns any other value as it is. */
export function toChoice(value: unknown, choices: readonly unknown[]): unknown {
  if (typeof value !== 'string') return value;
  return choices.find((choice) => String(choice).toLowerCase() === value.toLowerCase()) ?? value;
}

export function integerSchema(min: number, max: number, message: Message) {
  return v.pipe(
    v.unknown(),
    v.transform(toNumber),
    v.number(message),
    v.integer(message),
    v.minValue(min, message),
    v.maxValue(max, message),
  );
}

export function choiceSchema<const Choice extends string>(
  choices: readonly Choice[],
  message: Message,
) {
  const normalize = (value: unknown) => toChoice(value, choices);
  return v.pipe(v.unknown(), v.transform(normalize), v.picklist(choices, message));
}

/** `yes` and `on` are refused, because versions of YAML disagree about them. */
export const BOOLEAN_SCHEMA = v.pipe(
  v.unknown(),
  v.transform((value) => toChoice(value, [true, false])),
  v.boolean('must be true or false'),
);
