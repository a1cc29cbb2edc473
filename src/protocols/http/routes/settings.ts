/**
 * REST handlers for service settings, which are read and replaced as a whole. Their ETag is the
 * revision that wrote them.
 */
import { CATALOG } from '../../../api/catalog.js';
import type { Conversation } from '../../../api/local-client.js';
import type { ServiceSettings } from '../../../gen/index.js';
import { invalid, RollcallError } from '../../../model/errors.js';
import { fromJson, toJson } from '../../../rpc/json.js';
import type { Outgoing } from '../../../rpc/message-types.js';
import { sendJson } from '../response.js';
import { conditionOf, jsonOf, type Request, type Said, tagOf } from './request.js';
import { actorOf, type Parts, talk } from './route.js';

export async function readSettings(c: Request, parts: Parts): Promise<Response> {
  const message = fromJson('GetServiceRequest', c.req.param());
  const { settings } = await talk(c, parts, (talking) => talking.run(CATALOG.GetService, message));
  return shown(c, settings!);
}

/**
 * Replaces the settings. The write is conditional on If-Match or, failing that, on the `revision`
 * in the body, and unconditional if neither is given.
 */
export async function writeSettings(c: Request, parts: Parts, query: Said): Promise<Response> {
  const condition = conditionOf(c);
  if (condition === 'none' || condition === 'there')
    throw invalid('settings always exist: send if-match with the etag of a previous read');
  const { version: _, revision, ...settings } = await jsonOf(c);
  const { actor = actorOf(c, parts), reason = '' } = query;
  const said = { ...c.req.param(), settings, actor, reason };
  const seen = condition === 'any' ? revision : condition;
  const answer = await talk(c, parts, async (talking) => {
    const over = seen === undefined ? {} : { version: await versionOf(seen, c, talking) };
    return talking.run(CATALOG.SetService, fromJson('SetServiceRequest', { ...said, ...over }));
  });
  return shown(c, answer.settings!);
}

/**
 * Returns the settings' version, which the cluster compares on write, if their revision matches.
 * Clients pass the revision because the version alone cannot distinguish a service's first settings
 * from none.
 */
async function versionOf(seen: unknown, c: Request, talking: Conversation): Promise<number> {
  const message = fromJson('GetServiceRequest', c.req.param());
  const { settings } = await talking.run(CATALOG.GetService, message);
  const { version = 0, revision = 0 } = settings!;
  if (revision === seen) return version;
  const text = `the settings are at revision ${revision}, not ${JSON.stringify(seen)}`;
  throw new RollcallError('BAD_VERSION', text);
}

function shown(c: Request, settings: Outgoing<ServiceSettings>): Promise<Response> {
  const headers = { etag: tagOf(settings.revision!), 'cache-control': 'no-cache' };
  return sendJson(c, toJson('ServiceSettings', settings), headers);
}
