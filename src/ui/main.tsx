/** The entry point of the web UI. */
import { render } from 'preact';
import { App } from './app.js';
import { startFeed } from './data/view-feed.js';

startFeed();
render(<App />, document.body);
