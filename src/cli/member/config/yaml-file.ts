/** Reads a member's YAML config file into settings that are labeled with their line numbers. */
import { statSync } from 'node:fs';
import { isJsonObject } from '../../../common/codec/untrusted-json.js';
import { findSimilarNames, formatDidYouMean } from '../../../common/lib/did-you-mean.js';
import { InvalidFileError } from '../../../common/lib/file-text.js';
import { readTextFile } from '../../../common/lib/fs/read-text-file.js';
import { toErrorMessage } from '../../../common/model/errors.js';
import { readYamlDocument } from '../../../common/yaml/read-yaml.js';
import { CONFIG_BYTES_MAX } from '../../limits.js';
import { type RawSetting, type RawSettings, SETTING_NAMES } from './settings.js';

export interface FileSettings {
  readonly rawSettings: RawSettings;
  readonly errors: readonly string[];
}

export function readSettingsFile(path: string): FileSettings {
  let text: string;
  try {
    // Opening a pipe that has no writer would block forever.
    if (!statSync(path).isFile()) throw new InvalidFileError('is not a file');
    text = readTextFile(path, CONFIG_BYTES_MAX);
  } catch (error) {
    return { rawSettings: {}, errors: [`${path}: ${toErrorMessage(error)}`] };
  }
  return parseSettingsFile(path, text);
}

export function parseSettingsFile(path: string, text: string): FileSettings {
  try {
    return extractSettings(path, text);
  } catch (error) {
    if (!(error instanceof InvalidFileError)) throw error;
    return { rawSettings: {}, errors: [error.describe(path)] };
  }
}

function extractSettings(path: string, text: string): FileSettings {
  const rawSettings: Record<string, RawSetting> = {};
  const errors: string[] = [];
  const document = readYamlDocument(text);
  if (document === undefined) return { rawSettings, errors };
  if (!isJsonObject(document.value))
    throw new InvalidFileError(
      'must be a map of settings, one per line, such as "name: r1"',
      document.getLine(),
    );
  for (const [name, value] of Object.entries(document.value)) {
    const label = `${path}:${document.getLine([name])}: ${name}`;
    if (SETTING_NAMES.includes(name)) rawSettings[name] = { value, label };
    else
      errors.push(
        `${label} is not a known setting${formatDidYouMean(findSimilarNames(name, SETTING_NAMES))}`,
      );
  }
  return { rawSettings, errors };
}
