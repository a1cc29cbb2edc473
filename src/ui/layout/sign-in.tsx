/** The sign-in form. The URL does not change, so the requested page opens after sign-in. */
import { useSignal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import { Command } from '../components/cli-command.js';
import { request } from '../data/api-client.js';
import { storeSessionKey } from '../data/session-keys.js';
import { signInError, startSignIn } from '../data/sign-in.js';
import { frame, viewError } from '../data/view-feed.js';
import { buildHref } from '../router.js';
import { renderInlineCode } from './error-banners.js';

export function SignIn() {
  const token = useSignal('');
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    signInError.value = '';
    try {
      const response = await request('session', {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ token: token.value.trim().replace(/^Bearer\s+/i, '') }),
      });
      storeSessionKey((await response.json()).key);
    } catch (error) {
      signInError.value = (error as Error).message;
    }
  };
  return (
    <form class="card sign-in" onSubmit={submit}>
      <h1>Sign in{frame.value && ` to ${frame.value.cluster}`}</h1>
      <ProviderButtons />
      <label>
        Token
        <input
          type="password"
          autocomplete="current-password"
          placeholder="rct_…"
          required
          value={token}
          onInput={({ currentTarget }) => {
            token.value = currentTarget.value;
          }}
        />
      </label>
      {signInError.value !== '' && (
        <p class="error" role="alert">
          {renderInlineCode(signInError.value)}
        </p>
      )}
      <button type="submit" class="main">
        Sign in
      </button>
      <p class="faint">An admin can create a token with:</p>
      <Command text="rollcall access token create ann --role operator" />
      <p class="faint">If you use the CLI, this opens the web UI without signing in:</p>
      <Command text="rollcall ui" />
      <a href={buildHref('docs', ['operations', 'access-control'])}>About access control</a>
    </form>
  );
}

function ProviderButtons() {
  const names = useSignal<readonly string[]>([]);
  // The feed's retries replace `viewError`, so a failed request for the list is repeated too.
  useLayoutEffect(() => {
    fetch('oidc/providers')
      .then(async (response) => {
        names.value = (await response.json()).providers ?? [];
      })
      .catch(() => {});
  }, [viewError.value]);
  return names.value.map((name) => (
    <button key={name} type="button" class="main" onClick={() => startSignIn(name)}>
      Sign in with {name}
    </button>
  ));
}
