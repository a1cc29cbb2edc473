/**
 * Connects to another region with the files `REGION.ca.crt`, `REGION.token`, `REGION.client.crt` and
 * `REGION.client.key` of a directory. Each is optional. Credentials are never in the log.
 */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { connectInternal } from '../../client/connect.js';
import { NOOP_LOGGER } from '../../client/core/log.js';
import { readTokenFile } from '../../client/core/token.js';
import { DEFAULT_NAMESPACE } from '../../common/model/namespace.js';
import { LINK_LABEL } from '../../common/model/regions.js';
import type { RemoteTarget } from './importer.js';
import type { RemoteClient } from './remote-region.js';

const FILES = ['ca.crt', 'client.crt', 'client.key', 'token'];

export async function connectToRegion(
  { region, endpoints, namespace }: RemoteTarget,
  directory: string | undefined,
): Promise<RemoteClient> {
  const paths =
    directory === undefined ? [] : FILES.map((name) => join(directory, `${region}.${name}`));
  const readFiles = () => Promise.all(paths.map(readIfPresent));
  const files = await readFiles();
  // The SDK gets paths, so that its errors name the file.
  const [ca, certificate, key, tokenPath] = paths.map((path, i) => files[i] && path);
  const token = tokenPath === undefined ? '' : readTokenFile(tokenPath);
  // Every option is set for which the SDK would otherwise use the member's own environment.
  const client = connectInternal(endpoints, {
    label: LINK_LABEL,
    // The importer reports the failures of a link.
    logger: NOOP_LOGGER,
    token: () => token,
    tls: ca || certificate || key ? { ca, certificate, key } : false,
    insecure: token === '',
    namespace: namespace || DEFAULT_NAMESPACE,
    // The addresses that remote members advertise need not be routable from here.
    learnMembers: false,
  });
  // A file that cannot be read must not end the imports that work.
  const hasOutdatedCredentials = async () =>
    !isDeepStrictEqual(await readFiles().catch(() => files), files);
  return Object.assign(client, { hasOutdatedCredentials });
}

function readIfPresent(path: string): Promise<Buffer | undefined> {
  return readFile(path).catch((error) => {
    if (error.code !== 'ENOENT') throw error;
    return undefined;
  });
}
