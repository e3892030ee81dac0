/** The choice between the light and the dark theme. Without one, the system's applies. */
import { Moon, Sun } from 'lucide-preact';
import type { JSX } from 'preact';
import { Store, useStore } from '../api/store.ts';

type Theme = 'light' | 'dark';

const KEY = 'theme';
const systemIsDark = matchMedia('(prefers-color-scheme: dark)');

function applyTheme(): Theme {
  const chosen = localStorage.getItem(KEY) ?? (systemIsDark.matches ? 'dark' : 'light');
  const applied = chosen === 'dark' ? 'dark' : 'light';
  document.documentElement.dataset['theme'] = applied;
  return applied;
}

/** For what draws on a canvas, and so cannot follow the style sheet. */
export const theme: Store<Theme> = new Store(applyTheme());
systemIsDark.addEventListener('change', () => theme.set(applyTheme()));

export function ThemeButton(): JSX.Element {
  const other = useStore(theme) === 'dark' ? 'light' : 'dark';
  const toggle = (): void => {
    localStorage.setItem(KEY, other);
    theme.set(applyTheme());
  };
  return (
    <button type="button" class="icon-button" aria-label={`Use the ${other} theme`} onClick={toggle}>
      {other === 'dark' ? <Moon aria-hidden="true" /> : <Sun aria-hidden="true" />}
    </button>
  );
}
