/**
 * `rollcall login` and `rollcall logout`: sign-in with OpenID Connect through a browser, which the
 * provider redirects to a loopback port (RFC 8252).
 */
import { createServer } from 'node:http';
import { InvalidArgumentError } from 'commander';
import { isPort } from '../../../common/lib/net/address.js';
import { describeMissingRole, type SignInProvider } from '../../../common/model/access.js';
import {
  createAuthorizationRequest,
  type OidcTokens,
  redeemCode,
  revokeRefreshToken,
} from '../../../common/security/auth/oidc-client.js';
import { hasSavedCredentials } from '../../cluster-contexts.js';
import { type Command, withClient } from '../../command-helpers.js';
import { EXIT, Exit, Failure, UsageError } from '../../errors.js';
import { openBrowser } from '../../open-browser.js';
import { note, printText } from '../../output.js';
import { deleteSignIn, saveSignIn } from './token-store.js';

/** The port is fixed, because some providers compare it with the registered redirect URI. */
const CALLBACK_PORT = 8654;
const CALLBACK_HOST = '127.0.0.1';
const SIGN_IN_MINUTES_MAX = 10;

export function addLogin(program: Command): void {
  const command: Command = program
    .child('login', 'sign in to a context with OpenID Connect')
    .argument('[issuer]', 'name of the issuer, if several offer sign-in')
    .option(
      '--callback-port <port>',
      'port of the redirect URI http://127.0.0.1:PORT/callback',
      parseCallbackPort,
      CALLBACK_PORT,
    )
    .timeout()
    .action((issuer, { callbackPort }) => login(command, issuer, callbackPort))
    .examples([['--context prod', 'opens a browser; commands with this context then act as you']]);
}

export function addLogout(program: Command): void {
  program
    .child('logout', 'sign out of a context')
    .action(logout)
    .examples([['--context prod', 'deletes the tokens, and revokes the refresh token']]);
}

function parseCallbackPort(text: string): number {
  if (isPort(Number(text))) return Number(text);
  throw new InvalidArgumentError('Expected a port from 1 to 65535.');
}

function getContextName(): string {
  const { ROLLCALL_CONTEXT: name } = process.env;
  if (name) return name;
  throw new UsageError(
    'a sign-in belongs to a context, and none is selected',
    'add one with `rollcall contexts add NAME --endpoints HOST:PORT --ca FILE`, and pass --context NAME',
  );
}

async function login(command: Command, issuer: string | undefined, port: number): Promise<void> {
  const context = getContextName();
  const fetchInfo = (token: string) => {
    Object.assign(process.env, { ROLLCALL_TOKEN: token, ROLLCALL_TOKEN_FILE: '' });
    return withClient(command, (client) => client.admin.access.signInInfo());
  };
  const provider = selectProvider((await fetchInfo('')).providers, issuer);
  const tokens = await signInWithBrowser(provider, port);
  const { identities, hasAccess } = await fetchInfo(tokens.idToken);
  if (!hasAccess) throw new Failure(describeMissingRole(identities));
  await saveSignIn(context, provider, tokens);
  printText(`signed in to ${context} as ${identities.at(-1)}`);
  const certificate = identities.find((identity) => identity.startsWith('cert:'));
  if (certificate !== undefined)
    note(
      `commands also have the roles of ${certificate}; to have only your own, use a context without --cert`,
    );
  if (tokens.refreshToken === '')
    note(
      `${provider.name} issued no refresh token, so the sign-in expires at ${new Date(tokens.expiresAt).toISOString()}; an administrator may need to add the scope offline_access and --sign-in-prompt consent to the issuer`,
    );
}

function selectProvider(providers: readonly SignInProvider[], name: string | undefined) {
  if (providers.length === 0)
    throw new Failure(
      'no issuer of this cluster offers sign-in',
      'an administrator can add one with `rollcall access issuer set` and --sign-in-scopes',
    );
  const matches = providers.filter((it) => name === undefined || it.name === name);
  if (matches.length === 1) return matches[0]!;
  throw new UsageError(
    name === undefined ? 'several issuers offer sign-in' : `no issuer "${name}" offers sign-in`,
    `name one of these: ${providers.map((it) => it.name).join(', ')}`,
  );
}

async function signInWithBrowser(provider: SignInProvider, port: number): Promise<OidcTokens> {
  try {
    const redirectUri = `http://${CALLBACK_HOST}:${port}/callback`;
    const { url, pending } = await createAuthorizationRequest(provider, redirectUri);
    const query = await receiveCallback(port, pending.state, () => {
      note(`sign in at ${url}`);
      openBrowser(url);
    });
    return await redeemCode(provider, pending, query);
  } catch (error) {
    // The hints and exit codes of a RollcallError concern the cluster, not the provider.
    throw error instanceof Exit ? error : new Failure((error as Error).message);
  }
}

/** Resolves with the query string of the first request that has the expected state. */
function receiveCallback(port: number, state: string, onListening: () => void): Promise<string> {
  const server = createServer();
  return new Promise<string>((resolve, reject) => {
    server.on('request', ({ url = '' }, response) => {
      const query = url.slice(url.indexOf('?') + 1);
      // Any web page can send a request to this port, and must not end the sign-in.
      const isExpected = new URLSearchParams(query).get('state') === state;
      if (isExpected) response.once('close', () => resolve(query));
      response
        .writeHead(isExpected ? 200 : 400, { 'content-type': 'text/plain' })
        .end(
          isExpected
            ? 'Close this tab, and return to the terminal.\n'
            : 'Wrong state: open the link that rollcall login printed.\n',
        );
    });
    server.on('error', ({ message }) =>
      reject(
        new Failure(
          `cannot receive the provider's redirect: ${message}`,
          'stop the program that uses the port, or pass --callback-port',
        ),
      ),
    );
    const timeout = new Exit(
      EXIT.timeout,
      `no sign-in within ${SIGN_IN_MINUTES_MAX} minutes`,
      'run the command again',
    );
    setTimeout(() => reject(timeout), SIGN_IN_MINUTES_MAX * 60_000).unref();
    server.listen(port, CALLBACK_HOST, onListening);
  }).finally(() => server.close().closeAllConnections());
}

async function logout(): Promise<void> {
  const context = getContextName();
  const signIn = await deleteSignIn(context);
  if (hasSavedCredentials(context))
    note(
      `${context} still has a saved token or certificate, which commands now use: to remove it, add the context again without it`,
    );
  if (signIn === undefined) return printText(`not signed in to ${context}`);
  const warning = await revokeRefreshToken(signIn.provider, signIn.refreshToken);
  if (warning !== undefined) note(warning);
  printText(`signed out of ${context}`);
}
