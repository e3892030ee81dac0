/** The browser's entry point. */
import { type JSX, render } from 'preact';
import { SignInPage } from './account/sign-in.tsx';
import { startSession } from './account/lifecycle.ts';
import { session } from './api/session.ts';
import { useStore } from './api/store.ts';
import { App } from './app/app.tsx';

function Root(): JSX.Element {
  return useStore(session).caller === null ? <SignInPage /> : <App />;
}

void startSession();
render(<Root />, document.body);
