/**
 * Decides whether the function of `run` has failed before anything reached its instance, so that
 * another instance may get a call that is not idempotent. Any doubt means no, because the function
 * may connect to other servers after the instance has executed its request.
 */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { hasPort, isSameHost } from '../../common/model/connect-target.js';
import {
  findConnectTarget,
  findResourceLimitHint,
  wasConnectFailure,
} from '../../common/model/error-classification.js';
import type { Instance } from '../../common/model/instance.js';
import type { RequestObserver } from '../attempts/request-observer.js';
import { wasStreamRefused } from './refused-streams.js';

export async function wasNeverSent(
  instance: Instance,
  error: unknown,
  requests: Pick<RequestObserver, 'hasSent' | 'hasFailed'>,
): Promise<boolean> {
  if (wasStreamRefused(error)) return requests.hasFailed && !requests.hasSent;
  if (!wasConnectFailure(error) && findResourceLimitHint(error) === undefined) return false;
  const isFromInstance = requests.hasFailed || (await namesInstance(error, instance));
  return isFromInstance && !requests.hasSent;
}

async function namesInstance(error: unknown, instance: Instance): Promise<boolean> {
  const target = findConnectTarget(error);
  if (target === undefined) return false;
  if (target.port !== undefined && !hasPort(instance, target.port)) return false;
  if (isSameHost(target.host, instance.address)) return true;
  if (isIP(instance.address) !== 0 || isIP(target.host) === 0) return false;
  // An error has the IP address that was dialed, not the name that resolved to it.
  const addresses = await lookup(instance.address, { all: true }).catch(() => []);
  return addresses.some(({ address }) => isSameHost(address, target.host));
}
