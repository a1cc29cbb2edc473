/**
 * Fake DNS, preloaded before a member's own code. Names that end in .test or .cluster.local are
 * resolved from the JSON file named by ROLLCALL_TEST_NAMES, which is reread on every lookup and
 * maps a name to one or more addresses. Names that are not in the file fail to resolve.
 */

import callbacks from 'node:dns';
import dns from 'node:dns/promises';
import { readFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

const { lookup, Resolver } = dns;
const { lookup: lookupWithCallback } = callbacks;

const isOurs = (name) => /\.(test|cluster\.local)$/.test(name);

function addressesOf(name) {
  const address = JSON.parse(readFileSync(process.env.ROLLCALL_TEST_NAMES, 'utf8'))[name];
  if (address === undefined) throw Object.assign(new Error(`no ${name}`), { code: 'ENOTFOUND' });
  return [address].flat();
}

dns.lookup = async (name, options) => {
  if (!isOurs(name)) return lookup(name, options);
  const found = addressesOf(name).map((address) => ({ address, family: 4 }));
  return options?.all ? found : found[0];
};

/** The callback form of `dns.lookup`, which servers use when they listen on a host name. */
callbacks.lookup = (name, ...rest) => {
  if (!isOurs(name)) return lookupWithCallback(name, ...rest);
  const [options, answer] = rest.length > 1 ? rest : [{}, rest[0]];
  dns.lookup(name, options).then(
    (found) => (Array.isArray(found) ? answer(null, found) : answer(null, found.address, 4)),
    (error) => answer(error),
  );
};

dns.Resolver = class extends Resolver {
  async resolve4(name) {
    return isOurs(name) ? addressesOf(name) : super.resolve4(name);
  }

  async resolve6(name) {
    if (isOurs(name)) throw new Error('only IPv4');
    return super.resolve6(name);
  }
};

syncBuiltinESMExports();
