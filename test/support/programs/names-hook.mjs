/**
 * Fake DNS, preloaded before a member's own code. All host names except localhost are
 * resolved from the JSON file named by ROLLCALL_TEST_NAMES, which is reread on every lookup and
 * maps a name to one or more addresses. Names that are not in the file fail to resolve.
 */

import callbacks from 'node:dns';
import dns from 'node:dns/promises';
import { readFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { isIP } from 'node:net';

const { lookup, Resolver } = dns;
const { lookup: lookupWithCallback } = callbacks;

const isFakeName = (name) => name !== 'localhost' && isIP(name) === 0;

function readAddresses(name) {
  const address = JSON.parse(readFileSync(process.env.ROLLCALL_TEST_NAMES, 'utf8'))[name];
  if (address === undefined) throw Object.assign(new Error(`no ${name}`), { code: 'ENOTFOUND' });
  return [address].flat();
}

dns.lookup = async (name, options) => {
  if (!isFakeName(name)) return lookup(name, options);
  const result = readAddresses(name).map((address) => ({ address, family: 4 }));
  return options?.all ? result : result[0];
};

/** The callback form of `dns.lookup`, which servers use when they listen on a host name. */
callbacks.lookup = (name, ...rest) => {
  if (!isFakeName(name)) return lookupWithCallback(name, ...rest);
  const [options, callback] = rest.length > 1 ? rest : [{}, rest[0]];
  dns.lookup(name, options).then(
    (result) =>
      Array.isArray(result) ? callback(null, result) : callback(null, result.address, 4),
    (error) => callback(error),
  );
};

dns.Resolver = class extends Resolver {
  async resolve4(name) {
    return isFakeName(name) ? readAddresses(name) : super.resolve4(name);
  }

  async resolve6(name) {
    if (isFakeName(name)) throw new Error('only IPv4');
    return super.resolve6(name);
  }
};

syncBuiltinESMExports();
