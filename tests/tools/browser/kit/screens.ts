/**
 * The screen sizes at which the live page is tested. Set `SCREENSHOTS` to a folder to save what
 * the tests see.
 *
 * @module
 */
import { join } from "node:path";
import process from "node:process";
import type { Page } from "playwright-core";

/** A laptop and a phone. */
export const SCREENS = [{ width: 1280, height: 720 }, { width: 390, height: 844 }] as const;

export async function screenshot(page: Page, name: string): Promise<void> {
  const folder = process.env["SCREENSHOTS"];
  if (folder === undefined) return;
  await page.screenshot({ path: join(folder, `${name}_${page.viewportSize()!.width}.png`) });
}

/** Saves the whole page in both themes and at both sizes. */
export async function screenshotThemes(page: Page, name: string): Promise<void> {
  const folder = process.env["SCREENSHOTS"];
  if (folder === undefined) return;
  for (const screen of SCREENS) {
    await page.setViewportSize(screen);
    for (const colorScheme of ["light", "dark"] as const) {
      await page.emulateMedia({ colorScheme });
      const path = join(folder, `${name}_${colorScheme}_${screen.width}.png`);
      await page.screenshot({ path, fullPage: true });
    }
  }
}
