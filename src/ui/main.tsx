/** The entry point of the web UI. */
import { render } from 'preact';
import { App } from './app.js';
import { finishSignIn } from './data/sign-in.js';
import { startFeed } from './data/view-feed.js';
import { confineBidiControls } from './layout/bidi-controls.js';

confineBidiControls();
void finishSignIn().then(() => {
  startFeed();
  render(<App />, document.body);
});
