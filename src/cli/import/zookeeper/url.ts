/** Parses the URL of a ZooKeeper tree: `zk://[USER:PASSWORD@]HOST[:PORT],…[/PATH]`. */
import { InvalidArgumentError } from 'commander';
import { Secret } from '../../../common/lib/secret.js';
import { ROOT, validatePath } from '../../../common/model/path.js';
import { parseEndpoints } from '../../option-parsers.js';

export interface ZooKeeperUrl {
  readonly addresses: readonly string[];
  /** The credential as USER:PASSWORD, or empty if the URL has none. */
  readonly credential: Secret;
  readonly path: string;
}

const URL_PATTERN = /^zk:\/\/(?:([^@/]+)@)?([^@/]+)(\/.*)?$/;
const DEFAULT_PORT_SUFFIX = ':2181';

export function parseZooKeeperUrl(text: string): ZooKeeperUrl {
  const [, userInfo = '', hosts, path = ROOT] = URL_PATTERN.exec(text) ?? [];
  if (hosts === undefined || (userInfo !== '' && !userInfo.includes(':')))
    throw new InvalidArgumentError(
      'Expected zk://HOST:PORT/PATH, or zk://USER:PASSWORD@HOST/PATH.',
    );
  const pathError = validatePath(path);
  if (pathError !== undefined)
    throw new InvalidArgumentError(`Expected a path at the end: ${pathError}.`);
  const addresses = hosts
    .split(',')
    .map((host) => (/[^\]:]:\d+$|\]:\d+$/.test(host) ? host : host + DEFAULT_PORT_SUFFIX));
  return {
    addresses: parseEndpoints(addresses.join()),
    credential: new Secret(decode(userInfo)),
    path,
  };
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new InvalidArgumentError(
      'Invalid percent-encoding in the password: write a literal % as %25.',
    );
  }
}
