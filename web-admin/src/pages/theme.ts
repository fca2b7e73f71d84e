/** The local storage key of the chosen theme. Without a choice, the system's theme applies. */
export const THEME = "takt.theme";

const chosen = localStorage.getItem(THEME);
if (chosen === "light" || chosen === "dark") document.documentElement.dataset.theme = chosen;
