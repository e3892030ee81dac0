/** The browser's entry point. */
import { render } from 'preact';
import { call } from './api/client.ts';
import { session, storeToken } from './api/session.ts';
import { App } from './app/app.tsx';

const [, token] = /^#token=(\w+)$/.exec(location.hash) ?? [];
if (token !== undefined) {
  storeToken(token);
  history.replaceState(null, '', '/');
}
void call('whoami', {}).then((caller) => session.set({ caller, status: 'active', reason: '' }));
render(<App />, document.body);
