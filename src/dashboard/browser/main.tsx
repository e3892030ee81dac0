/** The browser's entry point. */
import { type JSX, render } from 'preact';
import { SignInPage } from './account/sign-in.tsx';
import { startSession } from './account/lifecycle.ts';
import { session } from './api/session.ts';
import { useStore } from './api/store.ts';
import { App } from './app/app.tsx';
import { showControls } from './ui/visible-controls.ts';

function Root(): JSX.Element {
  return useStore(session).caller === null ? <SignInPage /> : <App />;
}

showControls();
void startSession();
render(<Root />, document.body);
