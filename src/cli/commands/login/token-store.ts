/**
 * Stores the tokens of `rollcall login` for a context, and renews them. The ID token also has a
 * file of its own, which clients read as ROLLCALL_TOKEN_FILE and reload when it changes.
 */

import { randomUUID } from 'node:crypto';
import { mkdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { readText } from '../../../client/find-endpoints.js';
import { writeFileAtomic } from '../../../common/lib/fs/atomic-write.js';
import {
  makeDirectory,
  PRIVATE_DIR_MODE,
  PRIVATE_FILE_MODE,
} from '../../../common/lib/fs/directories.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import type { SignInProvider } from '../../../common/model/access.js';
import { type OidcTokens, renewTokens } from '../../../common/security/auth/oidc-client.js';
import { OIDC_REQUEST_MS_MAX } from '../../../common/security/limits.js';
import { getSignInDir } from '../../cluster-contexts.js';
import { wallMs } from '../../command-deps.js';
import { note } from '../../output.js';

interface StoredSignIn extends Omit<OidcTokens, 'idToken'> {
  readonly provider: SignInProvider;
  /** When to renew the tokens, in Unix milliseconds. */
  readonly renewAt: number;
  /** The last renewal, if it failed. */
  readonly failure?: { readonly id: string; readonly message: string };
}

const TOKEN_FILE = 'token';
const STATE_FILE = 'state.json';
/** The part of an ID token's lifetime after which it is renewed. */
const RENEWAL_FRACTION = 0.75;
const RENEWAL_CHECK_INTERVAL_MS = 10_000;
/** A renewal makes two requests, so an older lock belongs to a process that was killed. */
const STALE_LOCK_MS = 3 * OIDC_REQUEST_MS_MAX;
const LOCK_RETRY_MS = 50;

export function saveSignIn(context: string, provider: SignInProvider, tokens: OidcTokens) {
  const dir = getSignInDir(context);
  return withLock(dir, () => writeSignIn(dir, provider, tokens));
}

/** Deletes the tokens of a context, and returns what was stored. */
export function deleteSignIn(context: string): Promise<StoredSignIn | undefined> {
  const dir = getSignInDir(context);
  return withLock(dir, async () => {
    const signIn = readSignIn(dir);
    rmSync(dir, { recursive: true, force: true });
    return signIn;
  });
}

/**
 * Makes this process authenticate with the sign-in of a context, if it has one, and renews it while
 * the process runs. A failed renewal only warns, because members decide whether a token is valid.
 */
export async function useSignIn(context: string): Promise<void> {
  const dir = getSignInDir(context);
  if (readSignIn(dir) === undefined) return;
  process.env.ROLLCALL_TOKEN = '';
  process.env.ROLLCALL_TOKEN_FILE = join(dir, TOKEN_FILE);
  let warnedExpiry = 0;
  const keepRenewed = async (): Promise<void> => {
    await renewIfDue(dir).catch(({ message }: Error) => {
      const { expiresAt = warnedExpiry } = readSignIn(dir) ?? {};
      if (expiresAt > wallMs() || expiresAt === warnedExpiry) return;
      warnedExpiry = expiresAt;
      note(
        `the sign-in has expired (${message}): run ${inlineCommand`rollcall login --context ${context}`}`,
      );
    });
    setTimeout(keepRenewed, RENEWAL_CHECK_INTERVAL_MS).unref();
  };
  await keepRenewed();
}

async function renewIfDue(dir: string): Promise<void> {
  const { renewAt = Number.POSITIVE_INFINITY, failure } = readSignIn(dir) ?? {};
  if (renewAt > wallMs()) return;
  await withLock(dir, async () => {
    const signIn = readSignIn(dir);
    if (signIn?.renewAt !== renewAt) return;
    // Commands that waited for the lock share the failure, or their timeouts would add up.
    if (signIn.failure && signIn.failure.id !== failure?.id)
      throw new Error(signIn.failure.message);
    const tokens = await renewTokens(signIn.provider, signIn.refreshToken).catch(async (error) => {
      await writeState(dir, { ...signIn, failure: { id: randomUUID(), message: error.message } });
      throw error;
    });
    await writeSignIn(dir, signIn.provider, tokens);
  });
}

/** Returns undefined if the file is missing or damaged. Signing in again replaces it. */
function readSignIn(dir: string): StoredSignIn | undefined {
  try {
    return JSON.parse(readText(join(dir, STATE_FILE))!) ?? undefined;
  } catch {
    return undefined;
  }
}

async function writeSignIn(
  dir: string,
  provider: SignInProvider,
  { idToken, refreshToken }: OidcTokens,
): Promise<void> {
  // Only the lifetime is used, because this machine's clock may differ from the provider's.
  const { iat, exp } = JSON.parse(Buffer.from(idToken.split('.')[1]!, 'base64url').toString());
  const lifetimeMs = (exp - iat) * 1_000;
  const expiresAt = wallMs() + lifetimeMs;
  const renewAt = wallMs() + lifetimeMs * RENEWAL_FRACTION;
  await makeDirectory(dir, PRIVATE_DIR_MODE);
  await writeFileAtomic(join(dir, TOKEN_FILE), PRIVATE_FILE_MODE, (file) =>
    file.writeFile(idToken),
  );
  await writeState(dir, { provider, refreshToken, expiresAt, renewAt });
}

async function writeState(dir: string, signIn: StoredSignIn): Promise<void> {
  const text = JSON.stringify(signIn);
  await writeFileAtomic(join(dir, STATE_FILE), PRIVATE_FILE_MODE, (file) => file.writeFile(text));
}

/** Excludes other processes, because a provider revokes a refresh token that is used twice. */
async function withLock<Result>(dir: string, action: () => Promise<Result>): Promise<Result> {
  // No context has this directory, because the @ in a context's name is percent-encoded.
  const lock = `${dir}@lock`;
  const release = () => rmSync(lock, { recursive: true, force: true });
  // `mkdirSync` returns the path only if it has created the directory.
  while (mkdirSync(lock, { recursive: true }) === undefined) {
    const lockedAt = statSync(lock, { throwIfNoEntry: false })?.mtimeMs ?? wallMs();
    if (Math.abs(wallMs() - lockedAt) > STALE_LOCK_MS) release();
    else await sleep(LOCK_RETRY_MS);
  }
  process.once('exit', release);
  return action().finally(() => {
    process.off('exit', release);
    release();
  });
}
