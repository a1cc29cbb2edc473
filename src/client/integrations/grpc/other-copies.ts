/**
 * Explains a resolver that was installed in the wrong copy of grpc-js. Each copy has its own
 * resolvers, and one without ours takes `rollcall:///orders` for a host name, so that every call
 * fails with a DNS error.
 */
import { createRequire } from 'node:module';
import type { experimental } from '@grpc/grpc-js';
import { RollcallError } from '../../../common/model/errors.js';
import type { GrpcJs } from './shared-discovery.js';

/** Matches the main module of grpc-js, also under an alias such as `grpc-js-oldest`. */
const MAIN_MODULE = /^(.*grpc-js[^\\/]*)[\\/]build[\\/]src[\\/]index\.js$/;

type ResolverClass = Parameters<typeof experimental.registerResolver>[1];

/** Marks a copy that has a real resolver. The symbol is global, because Rollcall can have copies too. */
const toInstalledMark = (scheme: string): symbol => Symbol.for(`rollcall.grpc.resolver.${scheme}`);

/**
 * Registers the resolver in `grpc`. In every other loaded copy that has none, creating a channel
 * for the scheme then throws an error that has a hint.
 */
export function registerResolver(grpc: GrpcJs, scheme: string, resolver: ResolverClass): void {
  grpc.experimental.registerResolver(scheme, resolver);
  Reflect.set(grpc.experimental, toInstalledMark(scheme), true);
  const { cache } = createRequire(process.execPath);
  for (const file of Object.keys(cache)) {
    const [, dir] = MAIN_MODULE.exec(file) ?? [];
    const copy: Partial<GrpcJs> | undefined = dir && cache[file]?.exports;
    if (!copy?.experimental || toInstalledMark(scheme) in copy.experimental) continue;
    copy.experimental.registerResolver(scheme, createRejectingResolver(scheme, dir!));
  }
}

function createRejectingResolver(scheme: string, dir: string): ResolverClass {
  return class RejectingResolver implements experimental.Resolver {
    /** Every version of grpc-js calls this first when it creates a channel. */
    static getDefaultAuthority(): string {
      throw new RollcallError(
        'FAILED_PRECONDITION',
        `cannot resolve ${scheme}:/// targets with the grpc-js in ${dir}, because this process has several copies of grpc-js and the resolver was installed in another: pass this copy, as in installResolver(client, { grpc }), or remove the duplicate with \`npm dedupe\``,
      );
    }
    updateResolution(): void {}
    destroy(): void {}
  };
}
