/** Parses the URL of a ZooKeeper tree: `zk://[USER:PASSWORD@]HOST[:PORT],…[/PATH]`. */
import { InvalidArgumentError } from 'commander';
import { Secret } from '../../../lib/secret.js';
import { pathProblem, ROOT } from '../../../model/path.js';
import { parseEndpoints } from '../../parse.js';

export interface ZooKeeperPlace {
  readonly addresses: readonly string[];
  /** The credential as USER:PASSWORD, or empty if the URL has none. */
  readonly credential: Secret;
  readonly path: string;
}

const FORM = /^zk:\/\/(?:([^@/]+)@)?([^@/]+)(\/.*)?$/;
const PORT = ':2181';

export function parseZooKeeperPlace(text: string): ZooKeeperPlace {
  const [, user = '', hosts, path = ROOT] = FORM.exec(text) ?? [];
  if (hosts === undefined || (user !== '' && !user.includes(':')))
    throw new InvalidArgumentError(
      'Expected zk://HOST:PORT/PATH, or zk://USER:PASSWORD@HOST/PATH.',
    );
  const problem = pathProblem(path);
  if (problem !== undefined)
    throw new InvalidArgumentError(`Expected a path at the end: ${problem}.`);
  const addresses = hosts
    .split(',')
    .map((host) => (/[^\]:]:\d+$|\]:\d+$/.test(host) ? host : host + PORT));
  return {
    addresses: parseEndpoints(addresses.join()),
    credential: new Secret(decode(user)),
    path,
  };
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new InvalidArgumentError('Invalid percent-encoding in the password: write a literal % as %25.');
  }
}
