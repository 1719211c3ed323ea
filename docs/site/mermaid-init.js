// Draws the diagrams on a light background in every theme, so that a change of theme needs no reload.
mermaid.initialize({ startOnLoad: true, theme: "default" });
