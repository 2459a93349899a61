"""The store also holds the pair: its settings, and which guests it has. From that, a new pair gets them all back."""
