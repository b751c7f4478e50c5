"""Images: photos or arrays of pixels, with a class to predict."""
